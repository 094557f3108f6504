// steady.py for gomemcache.
package main

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/bradfitz/gomemcache/memcache"
)

func isTimeout(problem error) bool {
	_, isConnect := problem.(*memcache.ConnectTimeoutError)
	return isConnect || os.IsTimeout(problem)
}

func seconds(moment time.Time) float64 {
	return float64(moment.UnixNano()) / 1e9
}

func main() {
	cache := memcache.New(os.Args[2:]...)
	item := func(cycle int) *memcache.Item {
		return &memcache.Item{Key: fmt.Sprintf("steady:%d:%d", os.Getpid(), cycle), Value: []byte("value")}
	}
	// Reports whether the call had the wanted result.
	expect := func(what string, wanted error, call func() error) bool {
		began := time.Now()
		found := call()
		if isTimeout(found) {
			fmt.Printf("TIMEOUT %.3f %.3f %s: %v\n", seconds(began), seconds(time.Now()), what, found)
		} else if found != wanted {
			fmt.Printf("FAILED %s: %v\n", what, found)
		}
		return found == wanted
	}
	get := func(cycle int, wanted error) {
		expect("read", wanted, func() error {
			_, problem := cache.Get(item(cycle).Key)
			return problem
		})
	}
	set := func(cycle int) bool {
		return expect("write", nil, func() error { return cache.Set(item(cycle)) })
	}
	remove := func(cycle int) bool {
		return expect("write", nil, func() error { return cache.Delete(item(cycle).Key) })
	}
	ended := make(chan bool)
	go func() {
		io.Copy(io.Discard, os.Stdin)
		close(ended)
	}()
	isStored := set(0)
	for cycle := 0; ; cycle++ {
		select {
		case <-ended:
			fmt.Println("cycles", cycle)
			return
		case <-time.After(50 * time.Millisecond):
		}
		// After a write that failed, a key may be there or not.
		if isStored {
			get(cycle, nil)
		}
		wasStored := isStored
		isStored = set(cycle + 1)
		if wasStored && remove(cycle) {
			get(cycle, memcache.ErrCacheMiss)
		}
		fmt.Println("ready")
	}
}
