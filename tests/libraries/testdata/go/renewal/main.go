// This program writes from four workers, and prints each answer until a call fails: renewal URL CA
// CERT KEY.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"concordat/node/client"
)

func main() {
	caller := client.Certificate(os.Args[3], os.Args[4])
	bank, err := client.Connect(os.Args[1:2], os.Args[2], caller)
	if err != nil {
		log.Fatal(err)
	}
	for range 4 {
		go func() {
			for {
				result, err := bank.Submit(context.Background(), "POST", "/app/call", nil)
				if err != nil {
					log.Fatal(err)
				}
				fmt.Println(string(result.Body))
			}
		}()
	}
	select {}
}
