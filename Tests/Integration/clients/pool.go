// pool.py for gomemcache.
package main

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/bradfitz/gomemcache/memcache"
)

func answer(cache *memcache.Client, verb, key, value string) (any, error) {
	item := &memcache.Item{Key: key, Value: []byte(value), Expiration: 3600}
	switch verb {
	case "set":
		return "ok", cache.Set(item)
	case "add":
		return "ok", cache.Add(item)
	case "incr":
		return cache.Increment(key, 1)
	case "delete":
		return "ok", cache.Delete(key)
	}
	item, problem := cache.Get(key)
	if problem != nil {
		return nil, problem
	}
	return string(item.Value), nil
}

func main() {
	cache := memcache.New(os.Args[2:]...)
	cache.Timeout = 2 * time.Second
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		switch result, problem := answer(cache, words[0], words[1], words[2]); problem {
		case nil:
			fmt.Println(result)
		case memcache.ErrCacheMiss, memcache.ErrNotStored:
			fmt.Println("none")
		default:
			fmt.Printf("error %q\n", problem)
		}
	}
}
