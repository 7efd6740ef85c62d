package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"time"

	"concordat/ledger/keys"
	"concordat/node/tools/develop/sandbox"
)

// measureOrgCert compares reads under org_cert with the same under user_cert, on open connections.
// A read of one row is the cheapest request, so the policy has its largest share there.
func (r sectionRun) measureOrgCert() (list []*costRatio, err error) {
	var s *benchService
	for _, app := range []struct{ language, path string }{
		{"JavaScript", "/app/js/read"}, {"Go", "/app/bench"},
	} {
		g := newCostRatio("org_cert ÷ user_cert: " + app.language)
		if !r.selects(g.name) {
			continue
		}
		if s == nil {
			if s, err = startService(serviceOptions{nodes: 1, app: writeOrgApp}); err != nil {
				return nil, err
			}
			defer s.stop()
			if err := s.callAsOrganisation(); err != nil {
				return nil, err
			}
		}
		asUser, asOrg := getRequest(app.path+"/0"), getRequest(app.path+"-org/0")
		g.err = r.compareRequests(g, s,
			func(int, int) []byte { return asUser }, func(int, int) []byte { return asOrg })
		list = append(list, g)
	}
	return list, nil
}

// callAsOrganisation gives later connections a chain that passes both policies, and writes the row.
func (s *benchService) callAsOrganisation() error {
	chain, err := issueChain("root", "issuer", "client")
	if err != nil {
		return err
	}
	text := func(i int) string { return string(keys.CertPEM(chain.Certificate[i])) }
	err = s.Pass(context.Background(),
		sandbox.Action{Name: "set_user", Args: map[string]any{"cert": text(0)}},
		sandbox.Action{
			Name: "set_organisation_authority", Args: map[string]any{"name": "north", "certs": text(2)},
		})
	if err != nil {
		return err
	}
	s.nodes[0].tls.Certificates = []tls.Certificate{chain}
	_, err = s.nodes[0].requestOnce(postRequest("/app/bench/0", "value", "text/plain"))
	return err
}

// issueChain makes certificates of which each issues the next, and returns the last one's identity.
func issueChain(names ...string) (chain tls.Certificate, err error) {
	for i, name := range names {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return chain, err
		}
		template := &x509.Certificate{
			Subject: pkix.Name{CommonName: name},
			IsCA:    i < len(names)-1, BasicConstraintsValid: true,
			NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		}
		if i == 0 {
			chain.Leaf, chain.PrivateKey = template, key
		}
		der, err := x509.CreateCertificate(rand.Reader, template, chain.Leaf, key.Public(),
			chain.PrivateKey)
		if err != nil {
			return chain, err
		}
		chain.Certificate, chain.PrivateKey = append([][]byte{der}, chain.Certificate...), key
		if chain.Leaf, err = x509.ParseCertificate(der); err != nil {
			return chain, err
		}
	}
	return chain, nil
}

func writeOrgApp(dir string, _ int) error {
	const module = "read.js"
	forOrg := scriptEndpoint(module, "read", "readonly")
	forOrg["authn_policies"] = []string{"org_cert"}
	return writeApp(dir, appEndpoints{
		"/js/read/{key}":     {"get": scriptEndpoint(module, "read", "readonly")},
		"/js/read-org/{key}": {"get": forOrg},
	}, map[string]string{module: `export function read({ params }) {
		return { body: ccf.kv["bench.records"].get(ccf.strToBuf(params.key)) };
	}`})
}
