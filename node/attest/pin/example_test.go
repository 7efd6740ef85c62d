package pin_test

import (
	"fmt"
	"log"
	"os"

	"concordat/node/attest/pin"
	"concordat/node/client"
)

// A client that sends requests only to nodes that run the pinned code. The file is one that
// `concordat attest verify URL --pin FILE` writes.
func Example() {
	text, err := os.ReadFile("testdata/service.pin.json")
	if err != nil {
		log.Fatal(err)
	}
	p, err := pin.Parse(text)
	if err != nil {
		log.Fatal(err)
	}

	// verifier checks evidence of the service's platform. For SEV-SNP it is
	// attest.Registry{attest.FormatSNP: &snp.Verifier{Now: time.Now}}.
	c, err := client.New(client.Options{
		URL:         "https://127.0.0.1:8000",
		ServiceCert: []byte(p.Service),
		Demand:      p.Demand(verifier), // runs for each node, before its first request
	})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	for _, code := range p.Code {
		fmt.Printf("allows %s %.16s\n", code.Format, code.Measurement)
	}
	// Output: allows AMD_SEV_SNP_v1 feeebf884f6dabe6
}
