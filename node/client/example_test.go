package client_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	"concordat/ledger/receipt"
	"concordat/node/client"
)

// A user writes once, whatever nodes fail meanwhile, and verifies the answer offline.
func Example() {
	user := client.Certificate("user0_cert.pem", "user0_privk.pem")
	notes, err := client.Connect([]string{"https://127.0.0.1:8000"}, "ca_cert.pem", user)
	if err != nil {
		log.Fatal(err)
	}
	defer notes.Close()
	note := map[string]string{"text": "pay the rent"}
	result, err := notes.Submit(context.Background(), "PUT", "/app/notes/1", note)
	if err != nil {
		log.Fatal(err) // ErrRefused, ErrNotRun or ErrUnknown
	}

	trusted, err := os.ReadFile("ca_cert.pem")
	if err != nil {
		log.Fatal(err)
	}
	verified, err := client.Verify(result.Proof, trusted, client.Expect{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("the service committed transaction", verified.TxID)
}

// Step by step, a user writes, waits until the write is committed, and verifies its receipt.
func ExampleClient_Do() {
	serviceCert, err := os.ReadFile("service_cert.pem") // the only thing that the client trusts
	if err != nil {
		log.Fatal(err)
	}
	user, err := tls.LoadX509KeyPair("user0_cert.pem", "user0_privk.pem")
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.New(client.Options{
		URL:         "https://127.0.0.1:8000",
		ServiceCert: serviceCert,
		Identity:    &user,
		Retry:       20 * time.Second, // outlasts an election; a write never runs twice
	})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	response, err := c.Do(ctx, http.MethodPost, "/app/log/private",
		http.Header{"Content-Type": {"application/json"}}, []byte(`{"id":1,"msg":"hello"}`))
	if err == nil {
		err = response.Err() // a status outside 2xx
	}
	if err != nil {
		log.Fatal(err)
	}

	// An election may still discard the write. The error is then client.ErrInvalid.
	id := response.TxID()
	if err := c.WaitCommitted(ctx, id); err != nil {
		log.Fatal(err)
	}

	// The receipt proves the commit offline, to anybody who has the service's certificate.
	proof, err := c.Receipt(ctx, id)
	if err != nil {
		log.Fatal(err)
	}
	verdict, err := receipt.Verify(proof, serviceCert, receipt.Options{TxID: id})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("the service committed transaction", verdict.TxID)
}
