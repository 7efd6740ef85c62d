package ownnode

import (
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"testing"

	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/fixture/ports"
)

func TestTheNodeIsDialledWhereItIsBound(t *testing.T) {
	service := pki.Authority(t, "service")
	serve := func(id *pki.Identity, name string) string {
		return id.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, "%q", name)
		}).Listener.Addr().String()
	}
	node := pki.Host(t, "node", service)
	published, bound := serve(node, "published"), serve(node, "bound")
	_, port, _ := net.SplitHostPort(bound)
	sandbox := pki.Issue(t, x509.Certificate{DNSNames: []string{"sandbox.example"}}, service)
	for _, c := range []struct {
		own  Interface
		want string
	}{
		{Interface{published, bound}, "bound"},
		{Interface{published, "0.0.0.0:" + port}, "bound"},
		{Interface{"127.0.0.1:1", bound}, "published"},
		// The folder is a copy on another machine.
		{Interface{published, ports.Address(t)}, "published"},
		{Interface{published, serve(sandbox, "another program")}, "published"},
	} {
		ctx := WithShortcut(t.Context(), func() []Interface { return []Interface{c.own} })
		tool := fixture.Must(client.New(client.Options{
			URL: "https://" + published, ServiceCert: service.PEM,
		}))(t)
		var got string
		fixture.Check(t, tool.GetJSON(ctx, "/", &got), c)
		fixture.Equal(t, got, c.want, c)
		tool.Close()
	}

	// The shortcut replaces no check of the certificate.
	stranger := serve(pki.Host(t, "node", pki.Authority(t, "other")), "stranger")
	ctx := WithShortcut(t.Context(), func() []Interface {
		return []Interface{{published, stranger}}
	})
	tool := fixture.Must(client.New(client.Options{
		URL: "https://" + published, ServiceCert: service.PEM,
	}))(t)
	fixture.Fails(t, tool.GetJSON(ctx, "/", new(string)), "unknown authority")
}
