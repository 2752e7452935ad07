// Makes calls to etcd with its Go client, as ../clusters.py asks for them: each line of the standard
// input says the act, how many calls are in flight, and for how many seconds. The answer is calls in a
// second, and the median and the 99th percentile of their times in microseconds.
package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const keys = 10_000

var value = strings.Repeat("v", 100)

func call(client *clientv3.Client, act string, n int) error {
	key := fmt.Sprintf("u%d", n%keys)
	if act == "put" {
		_, err := client.Put(context.Background(), key, value)
		return err
	}
	_, err := client.Get(context.Background(), key)
	return err
}

func main() {
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Args[1], ","), DialTimeout: 10 * time.Second})
	if err != nil {
		panic(err)
	}
	var act string
	var flying int
	var seconds float64
	for {
		if _, err := fmt.Scanln(&act, &flying, &seconds); err != nil {
			return
		}
		times := make([][]time.Duration, flying)
		var group sync.WaitGroup
		begun := time.Now()
		end := begun.Add(time.Duration(seconds * float64(time.Second)))
		for at := range flying {
			group.Go(func() {
				for n := at; time.Now().Before(end); n += flying {
					start := time.Now()
					if err := call(client, act, n); err != nil {
						panic(err)
					}
					times[at] = append(times[at], time.Since(start))
				}
			})
		}
		group.Wait()
		took := time.Since(begun).Seconds()
		all := slices.Concat(times...)
		slices.Sort(all)
		at := func(share float64) int64 { return all[int(share*float64(len(all)))].Microseconds() }
		fmt.Println(float64(len(all))/took, at(0.5), at(0.99))
	}
}
