// A cached query, an expiring item and a counter, with gomemcache: go run products.go
package main

import (
	"fmt"
	"log"
	"os"
	"time"

	"github.com/bradfitz/gomemcache/memcache"
)

var database = map[int]string{7: "tea"}

func product(cache *memcache.Client, id int) string {
	key := fmt.Sprintf("product:%d", id)
	if found, err := cache.Get(key); err == nil {
		return string(found.Value)
	}
	fmt.Println("asking the database")
	name := database[id]
	if err := cache.Set(&memcache.Item{Key: key, Value: []byte(name), Expiration: 300}); err != nil {
		log.Print("not cached: ", err)
	}
	return name
}

func rename(cache *memcache.Client, id int, name string) error {
	database[id] = name
	err := cache.Delete(fmt.Sprintf("product:%d", id))
	if err == memcache.ErrCacheMiss {
		return nil
	}
	return err
}

func main() {
	// This address needs no login. docs/clients.md has the lines for an application's gateway.
	address := os.Getenv("MEMCACHE_SERVERS")
	if address == "" {
		address = "localhost:11211"
	}
	cache := memcache.New(address)
	cache.Timeout = 2 * time.Second

	fmt.Println(product(cache, 7))
	fmt.Println(product(cache, 7))
	if err := rename(cache, 7, "green tea"); err != nil {
		log.Fatal("delete failed; the old name may still be cached: ", err)
	}
	fmt.Println(product(cache, 7))

	if err := cache.Set(&memcache.Item{Key: "offer", Value: []byte("half price"), Expiration: 1}); err != nil {
		log.Fatal(err)
	}
	for _, err := cache.Get("offer"); err == nil; _, err = cache.Get("offer") {
		time.Sleep(100 * time.Millisecond)
	}
	fmt.Println("the offer is over")

	// Add leaves an existing counter unchanged.
	if err := cache.Add(&memcache.Item{Key: "visitors", Value: []byte("0")}); err != nil && err != memcache.ErrNotStored {
		log.Fatal(err)
	}
	for visit := 0; visit < 2; visit++ {
		count, err := cache.Increment("visitors", 1)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println("visitor", count)
	}
}
