// Increments a key through go-redis's Sentinel client for each line of input, and prints the result. The arguments are
// the Sentinels' addresses.
package main

import (
	"bufio"
	"fmt"
	"os"
	"time"

	"gopkg.in/redis.v5"
)

func main() {
	options := redis.FailoverOptions{MasterName: "redis", SentinelAddrs: os.Args[1:], ReadTimeout: time.Minute}
	client := redis.NewFailoverClient(&options)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if count, err := client.Incr("n").Result(); err != nil {
			fmt.Println(err)
		} else {
			fmt.Println(count)
		}
	}
}
