// A load generator for etcd that ../nodes.py starts. Each line of standard input specifies an
// operation, the concurrency, and the duration in seconds. The reply is the calls per second, and
// their p50 and p99 in nanoseconds.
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

func key(n int) string { return fmt.Sprintf("u%d", n%keys) }

func call(client *clientv3.Client, operation string, n int) error {
	if operation == "put" {
		_, err := client.Put(context.Background(), key(n), value)
		return err
	}
	_, err := client.Get(context.Background(), key(n))
	return err
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func connect(endpoints ...string) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: 30 * time.Second})
	check(err)
	return client
}

// load writes all keys and returns the leader's endpoint. The timed calls go to the leader, as those
// of VelocityDB's client do.
func load(endpoints []string) string {
	client := connect(endpoints...)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	for start := 0; start < keys; start += 100 {
		var puts []clientv3.Op
		for n := start; n < start+100; n++ {
			puts = append(puts, clientv3.OpPut(key(n), value))
		}
		_, err := client.Txn(ctx).Then(puts...).Commit()
		check(err)
	}
	for _, endpoint := range endpoints {
		status, err := client.Status(ctx, endpoint)
		check(err)
		if status.Leader == status.Header.MemberId {
			return endpoint
		}
	}
	panic("etcd has no leader")
}

func main() {
	client := connect(load(strings.Split(os.Args[1], ",")))
	fmt.Println("ready")
	var operation string
	var concurrency int
	var seconds float64
	for {
		if _, err := fmt.Scanln(&operation, &concurrency, &seconds); err != nil {
			return
		}
		times := make([][]time.Duration, concurrency)
		var group sync.WaitGroup
		begun := time.Now()
		end := begun.Add(time.Duration(seconds * float64(time.Second)))
		for at := range concurrency {
			group.Go(func() {
				for n := at; time.Now().Before(end); n += concurrency {
					start := time.Now()
					check(call(client, operation, n))
					times[at] = append(times[at], time.Since(start))
				}
			})
		}
		group.Wait()
		took := time.Since(begun).Seconds()
		all := slices.Concat(times...)
		slices.Sort(all)
		at := func(share float64) int64 { return all[int(share*float64(len(all)))].Nanoseconds() }
		fmt.Println(float64(len(all))/took, at(0.5), at(0.99))
	}
}
