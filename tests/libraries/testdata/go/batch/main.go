// This program writes entries, some at a time: batch URL KEYS CALLS AT_ONCE.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"

	"concordat/node/client"
)

func main() {
	url, keys := os.Args[1], os.Args[2]
	calls, atOnce := must(strconv.Atoi(os.Args[3])), must(strconv.Atoi(os.Args[4]))
	user := client.Certificate(keys+"/user0_cert.pem", keys+"/user0_privk.pem")
	bank := must(client.Connect([]string{url}, keys+"/ca_cert.pem", user))
	var workers sync.WaitGroup
	for first := range atOnce {
		workers.Go(func() {
			for i := first; i < calls; i += atOnce {
				must(bank.Submit(context.Background(), "PUT", fmt.Sprint("/app/entries/", i), i))
			}
		})
	}
	workers.Wait()
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
