// steady.py for gomemcache.
package main

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/bradfitz/gomemcache/memcache"
)

func main() {
	cache := memcache.New(os.Args[2:]...)
	item := func(cycle int) *memcache.Item {
		return &memcache.Item{Key: fmt.Sprintf("steady:%d:%d", os.Getpid(), cycle), Value: []byte("value")}
	}
	expect := func(found, wanted error) {
		if found != wanted {
			fmt.Println("FAILED", found)
		}
	}
	wrote := func(problem error) bool {
		if problem != nil {
			fmt.Println("FAILED write:", problem)
		}
		return problem == nil
	}
	ended := make(chan bool)
	go func() {
		io.Copy(io.Discard, os.Stdin)
		close(ended)
	}()
	isStored := wrote(cache.Set(item(0)))
	for cycle := 0; ; cycle++ {
		select {
		case <-ended:
			fmt.Println("cycles", cycle)
			return
		case <-time.After(50 * time.Millisecond):
		}
		// After a write that failed, a key may be there or not.
		if isStored {
			_, err := cache.Get(item(cycle).Key)
			expect(err, nil)
		}
		wasStored := isStored
		isStored = wrote(cache.Set(item(cycle + 1)))
		if wasStored && wrote(cache.Delete(item(cycle).Key)) {
			_, err := cache.Get(item(cycle).Key)
			expect(err, memcache.ErrCacheMiss)
		}
		if cycle == 0 {
			fmt.Println("ready")
		}
	}
}
