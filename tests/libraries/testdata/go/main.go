// This program moves money with the Go client until the test tells it to stop.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"concordat/node/client"
)

type config struct {
	Name, Policy, CA, Cert, Key, Token, Target, Out string
	URLs                                            []string
}

func main() {
	var c config
	check(json.Unmarshal(must(os.ReadFile(os.Args[1])), &c))
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	user := client.Certificate(c.Cert, c.Key)
	if c.Policy == "jwt" {
		user = client.Token(c.Token)
	}
	bank := must(client.Connect(c.URLs, c.CA, user))
	transfer := func(amount int, options ...client.CallOption) (*client.Result, error) {
		body := map[string]any{"payer": c.Name, "amount": amount}
		return bank.Submit(ctx, "POST", c.Target, body, options...)
	}

	n, firstKey := 1, client.WithKey(c.Name)
	c.saveProof("1", must(transfer(1, firstKey)))
	for !c.stopped() {
		n++
		result := must(transfer(1))
		expectMoved(result, n)
		c.saveProof(fmt.Sprint(n), result)
		time.Sleep(50 * time.Millisecond)
	}
	expectMoved(must(transfer(1, firstKey)), 1)
	expectMoved(must(bank.Read(ctx, "/app/moved/"+c.Name)), n)

	_, err := transfer(1001)
	for errors.Is(err, client.ErrUnknown) { // after an election, a refusal ends no doubt
		_, err = transfer(1001)
	}
	refusal, ok := errors.AsType[*client.CallError](err)
	if !ok || !errors.Is(err, client.ErrRefused) {
		log.Fatalf("want a refusal, got %v", err)
	}
	c.saveProof("refusal", refusal.Result)
}

func (c config) stopped() bool {
	_, err := os.Stat(filepath.Join(c.Out, "stop"))
	return err == nil
}

func (c config) saveProof(name string, r *client.Result) {
	must(client.Verify(r.Proof, must(os.ReadFile(c.CA)), client.Expect{TxID: r.TxID()}))
	check(os.WriteFile(filepath.Join(c.Out, name+".proof"), r.Proof, 0o600))
}

func expectMoved(r *client.Result, want int) {
	var body struct{ Moved int }
	check(r.JSON(&body))
	if body.Moved != want {
		log.Fatalf("moved %d, want %d", body.Moved, want)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
