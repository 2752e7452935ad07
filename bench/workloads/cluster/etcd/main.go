// A load generator for etcd that ../nodes.py starts, with the members' URLs and the directory of the
// certificates. Each line of standard input specifies an operation (put, get, get.follower or claim),
// the concurrency, and the duration in seconds. The reply is the calls per second, their p50 and p99
// in nanoseconds, and their number.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const keys = 10_000

var (
	value = strings.Repeat("v", 100)
	ctx   = context.Background()
)

func key(prefix string, n int) string { return fmt.Sprintf("%s%05d", prefix, n%keys) }

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func connect(endpoint, certificates string) *clientv3.Client {
	authority := x509.NewCertPool()
	authority.AppendCertsFromPEM(must(os.ReadFile(certificates + "/ca.pem")))
	own := must(tls.LoadX509KeyPair(certificates+"/client.pem", certificates+"/client.key"))
	return must(clientv3.New(clientv3.Config{
		Endpoints:   []string{endpoint},
		DialTimeout: 30 * time.Second,
		TLS:         &tls.Config{RootCAs: authority, Certificates: []tls.Certificate{own}},
	}))
}

// fill writes all keys with a prefix.
func fill(client *clientv3.Client, prefix string) {
	limited, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for start := 0; start < keys; start += 100 {
		var puts []clientv3.Op
		for n := start; n < min(start+100, keys); n++ {
			puts = append(puts, clientv3.OpPut(key(prefix, n), value))
		}
		must(client.Txn(limited).Then(puts...).Commit())
	}
}

// member returns the client of the leader, or of a follower.
func member(clients []*clientv3.Client, leader bool) *clientv3.Client {
	for _, client := range clients {
		status := must(client.Status(ctx, client.Endpoints()[0]))
		if (status.Leader == status.Header.MemberId) == leader {
			return client
		}
	}
	panic("etcd has no leader")
}

// claim moves the first waiting job of a worker to the running ones, and returns false if it has
// none. etcd cannot find and move a key in one request, so workers on one queue would spend their
// time on retries. Each therefore has its own range of keys.
func claim(client *clientv3.Client, worker, workers int) bool {
	share := (keys - 1) / workers
	start, end := key("waiting/", worker*share), key("waiting/", (worker+1)*share)
	found := must(client.Get(ctx, start, clientv3.WithRange(end), clientv3.WithLimit(1))).Kvs
	if len(found) == 0 {
		return false
	}
	name := string(found[0].Key)
	unchanged := clientv3.Compare(clientv3.ModRevision(name), "=", found[0].ModRevision)
	move := []clientv3.Op{clientv3.OpDelete(name), clientv3.OpPut("running/"+name, value)}
	if !must(client.Txn(ctx).If(unchanged).Then(move...).Commit()).Succeeded {
		panic("two workers share a job")
	}
	return true
}

// requeue verifies that each claim took another job, and returns the jobs to the queue.
func requeue(client *clientv3.Client, claims int) {
	if must(client.Delete(ctx, "running/", clientv3.WithPrefix())).Deleted != int64(claims) {
		panic("a job was claimed twice")
	}
	fill(client, "waiting/")
}

// callOf returns the function that makes the nth call of an operation, or returns false.
func callOf(clients []*clientv3.Client, operation string, concurrency int) func(n int) bool {
	client := member(clients, operation != "get.follower")
	switch operation {
	case "put":
		return func(n int) bool { must(client.Put(ctx, key("u", n), value)); return true }
	case "claim":
		return func(n int) bool { return claim(clients[n%len(clients)], n%concurrency, concurrency) }
	}
	return func(n int) bool {
		if string(must(client.Get(ctx, key("u", n))).Kvs[0].Value) != value {
			panic("wrong value")
		}
		return true
	}
}

func main() {
	var clients []*clientv3.Client
	for _, endpoint := range strings.Split(os.Args[1], ",") {
		clients = append(clients, connect(endpoint, os.Args[2]))
	}
	fill(clients[0], "u")
	fill(clients[0], "waiting/")
	fmt.Println("ready")
	var operation string
	var concurrency int
	var seconds float64
	for {
		if _, err := fmt.Scanln(&operation, &concurrency, &seconds); err != nil {
			return
		}
		call := callOf(clients, operation, concurrency)
		times := make([][]time.Duration, concurrency)
		var group sync.WaitGroup
		begun := time.Now()
		end := begun.Add(time.Duration(seconds * float64(time.Second)))
		for at := range concurrency {
			group.Go(func() {
				for n := at; n == 0 || time.Now().Before(end); n += concurrency {
					start := time.Now()
					if !call(n) {
						return
					}
					times[at] = append(times[at], time.Since(start))
				}
			})
		}
		group.Wait()
		took := time.Since(begun).Seconds()
		all := slices.Concat(times...)
		if operation == "claim" {
			requeue(clients[0], len(all))
		}
		slices.Sort(all)
		at := func(share float64) int64 { return all[int(share*float64(len(all)))].Nanoseconds() }
		fmt.Println(float64(len(all))/took, at(0.5), at(0.99), len(all))
	}
}
