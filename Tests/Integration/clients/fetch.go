// fetch.py for gomemcache. The threads of one address share a client, which has a pool of connections.
package main

import (
	"bufio"
	"fmt"
	"log"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/bradfitz/gomemcache/memcache"
)

func fetch(cache *memcache.Client, key string, query func() string) (string, error) {
	item, problem := cache.Get(key)
	if problem == nil {
		return string(item.Value), nil
	}
	if problem != memcache.ErrCacheMiss {
		return "", problem
	}
	value := query()
	return value, cache.Set(&memcache.Item{Key: key, Value: []byte(value)})
}

func serve(port string, caches *sync.Map) {
	test, problem := net.Dial("tcp", "127.0.0.1:"+port)
	if problem != nil {
		log.Fatal(problem)
	}
	lines := bufio.NewScanner(test)
	lines.Scan()
	shared, _ := caches.LoadOrStore(lines.Text(), memcache.New(lines.Text()))
	cache := shared.(*memcache.Client)
	query := func() string {
		fmt.Fprintln(test, "query")
		lines.Scan()
		return lines.Text()
	}
	for lines.Scan() {
		verb, key, _ := strings.Cut(lines.Text(), " ")
		answer := "deleted"
		if verb == "fetch" {
			answer, problem = fetch(cache, key, query)
			answer = "value " + answer
		} else {
			problem = cache.Delete(key)
		}
		if problem != nil && problem != memcache.ErrCacheMiss {
			answer = "error " + problem.Error()
		}
		fmt.Fprintln(test, answer)
	}
}

func main() {
	count, _ := strconv.Atoi(os.Args[3])
	var caches sync.Map
	var threads sync.WaitGroup
	threads.Add(count)
	for ; count > 0; count-- {
		go func() {
			defer threads.Done()
			serve(os.Args[2], &caches)
		}()
	}
	threads.Wait()
}
