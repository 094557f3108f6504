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
	ended := make(chan bool)
	go func() {
		io.Copy(io.Discard, os.Stdin)
		close(ended)
	}()
	expect(cache.Set(item(0)), nil)
	for cycle := 0; ; cycle++ {
		select {
		case <-ended:
			fmt.Println("cycles", cycle)
			return
		case <-time.After(50 * time.Millisecond):
		}
		_, err := cache.Get(item(cycle).Key)
		expect(err, nil)
		expect(cache.Set(item(cycle+1)), nil)
		expect(cache.Delete(item(cycle).Key), nil)
		_, err = cache.Get(item(cycle).Key)
		expect(err, memcache.ErrCacheMiss)
		if cycle == 0 {
			fmt.Println("ready")
		}
	}
}
