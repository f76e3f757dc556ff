// client PORT…, built with go-redis: see clients.ts.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	options := redis.FailoverOptions{MasterName: "mymaster", ReadTimeout: time.Second}
	for _, port := range os.Args[1:] {
		options.SentinelAddrs = append(options.SentinelAddrs, "127.0.0.1:"+port)
	}
	client := redis.NewFailoverClient(&options)
	for {
		if err := client.Incr(context.Background(), "go-redis").Err(); err != nil {
			fmt.Fprintln(os.Stderr, err)
		} else {
			fmt.Println("written")
		}
		time.Sleep(100 * time.Millisecond)
	}
}
