//go:build integration

package accounts

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// These scripts are a bank's authority: a root with RSA, and an issuer that is limited to a domain.
const (
	foundAuthority = `
printf '%s\n' '[ca]' default_ca=bank '[bank]' database=index.txt crlnumber=crlnumber \
  rand_serial=yes serial=serial new_certs_dir=. certificate=issuer.pem private_key=issuer.key \
  default_md=sha256 unique_subject=no policy=names x509_extensions=client \
  '[names]' organizationName=supplied commonName=supplied \
  '[client]' extendedKeyUsage=clientAuth subjectAltName=DNS:pay1.west.example > ca.cnf
touch index.txt; echo 01 > crlnumber
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=root -days 999 -keyout root.key -out root.pem
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=issuer -CA root.pem -CAkey root.key \
  -addext 'nameConstraints=critical,permitted;DNS:west.example' -keyout issuer.key -out issuer.pem`
	issueCertificate = `
openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /O=West/CN=pay1 -keyout $0.key -out csr
openssl ca -batch -config ca.cnf -days 1 -in csr -out $0.pem
cat issuer.pem >> $0.pem`
	revokeCertificate = `
openssl ca -config ca.cnf -revoke $0.pem -crl_reason superseded
openssl ca -config ca.cnf -gencrl -crldays 1 -out list.pem
cat issuer.pem >> list.pem`
)

// bankServer finances invoices without a pause, and never retries a call.
type bankServer struct {
	current  atomic.Pointer[client.Client]
	invoices atomic.Int64
	calls    [8]atomic.Int64 // of each worker
}

func (b *bankServer) start(s *service.Service) (stop func()) {
	var workers sync.WaitGroup
	ctx, cancel := context.WithCancel(s.Context())
	for i := range b.calls {
		workers.Go(func() {
			for ; ctx.Err() == nil; b.calls[i].Add(1) {
				path := fmt.Sprintf("/app/invoices/acme.example/%d/finance", b.invoices.Add(1))
				_, err := service.SendCommitted(s.Context(), b.current.Load(), "POST", path, "")
				fixture.NoError(s, err, path)
			}
		})
	}
	return func() { cancel(); workers.Wait() }
}

// awaitCalls returns when each worker has begun and ended further calls.
func (b *bankServer) awaitCalls(s *service.Service) {
	for i := range b.calls {
		goal := b.calls[i].Load() + 2
		service.Wait(s, "calls", func() bool { return b.calls[i].Load() >= goal })
	}
}

func testRenewalUnderLoad(s *service.Service) {
	if _, err := exec.LookPath("openssl"); err != nil {
		fixture.Missing(s, "openssl")
	}
	dir, url, ctx := s.TempDir(), s.Backups()[0].URL, s.Context()
	run := func(script, name string) {
		cmd := exec.Command("sh", "-ec", script, name)
		cmd.Dir = dir
		output, err := cmd.CombinedOutput()
		fixture.Check(s, err, string(output))
	}
	connect := func(name string) *client.Client {
		run(issueCertificate, name)
		c := fixture.Must(client.Connect([]string{url}, s.File("service_cert.pem"),
			client.Certificate(filepath.Join(dir, name+".pem"), filepath.Join(dir, name+".key"))))(s)
		s.Cleanup(c.Close)
		return c
	}
	verify := func(r *client.Result, err error) *client.Verified {
		fixture.Check(s, err)
		return fixture.Must(client.Verify(r.Proof, s.Cert(), client.Expect{}))(s)
	}
	run(foundAuthority, "")
	deploy(s, filepath.Join(fixture.Root(s), "js-apps", "invoices"))
	pass(s, "set_organisation_authority",
		service.Args{"name": "west", "certs": string(fixture.File(s, dir, "root.pem"))})
	known(s, "").get(url + "/gov/service/authorities").Contains("west") // the backup has both votes

	const invoice = "/app/invoices/acme.example/first"
	old, server := connect("old"), new(bankServer)
	first := verify(old.Submit(ctx, "POST", invoice+"/finance", nil, client.WithKey("k")))
	server.current.Store(old)
	defer server.start(s)()
	server.awaitCalls(s)
	renewed := connect("renewed")
	server.current.Store(renewed)
	server.awaitCalls(s)
	run(revokeCertificate, "old")
	known(s, "").post(url+"/gov/service/authorities/west:revoke",
		string(fixture.File(s, dir, "list.pem"))).Must(200)
	server.awaitCalls(s)
	s.Logf("%d calls", server.invoices.Load())

	fixture.Equal(s, errors.Is(fixture.Err(old.Read(ctx, invoice)), client.ErrRefused), true)
	repeat := verify(renewed.Submit(ctx, "POST", invoice+"/finance", nil, client.WithKey("k")))
	fixture.Equal(s, repeat.TxID, first.TxID, "the key follows the account")
	who := verify(renewed.Read(ctx, invoice, client.WithProof())).Claims.Caller[0]
	fixture.Equal(s, who.Account, first.Claims.Caller[0].Account)
	fixture.Equal(s, who.Subject, "CN=pay1,O=West")

	refused := known(s, "user0").post(url+invoice+"/finance", "").Must(409).TxID()
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // its end is an error of the iterator
	defer cancel()
	for e, err := range renewed.Events(ctx, "/app/events", "") {
		fixture.Check(s, err)
		proven := verify(renewed.Read(ctx, "/app/events?event="+e.Cursor, client.WithProof()))
		if proven.Claims.Event.TxID == refused {
			return
		}
	}
}
