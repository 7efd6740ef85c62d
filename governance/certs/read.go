package certs

import (
	"bytes"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// Limits of one call, far above what any service needs.
const (
	maxBundles     = 64
	maxBundleCerts = 256
)

// Tables are the tables that ListWatched reads.
var Tables = []string{
	tables.ServiceInfoTable, tables.NodesInfo, tables.NodesEndorsedCerts, tables.CACertBundlesTable,
	tables.JWTIssuersTable, tables.CertificateRenewal, tables.AuthorityTable, tables.UsersCerts,
	tables.OrgAuthoritiesTable,
}

// ListWatched finds the certificates that a node watches in the tables: the service's, its
// authority's and its own. With all set it adds those of other nodes, CA bundles and callers. Only
// one node of a service should set all, or every node gives the same warnings. Certificates that
// cannot be read are left out, because the code that needs them reports them.
func ListWatched(tx *kv.Tx, self string, all bool) (list []Certificate) {
	nodes, service := renewalLeadTimes(tx)
	if row, ok, err := tables.Service.Get(tx); err == nil && ok {
		if cert, err := keys.ParseCertPEM([]byte(row.Cert)); err == nil {
			list = append(list, Certificate{
				Kind: Service, Renewable: true, Window: keys.CertValidity(cert),
				RenewalLeadTime: service,
			})
		}
	}
	if row, ok, err := tables.Authority.Get(tx); err == nil && ok {
		if cert, err := keys.ParseCertPEM([]byte(row.Cert)); err == nil {
			list = append(list, Certificate{
				Kind: Authority, Renewable: true, Window: keys.CertValidity(cert),
			})
		}
	}
	_ = tables.Nodes.Each(tx, func(id string, row tables.NodeInfo) bool {
		if id == self || all {
			if c, ok := nodeCertificate(tx, id, row.Status, nodes); ok {
				list = append(list, c)
			}
		}
		return true
	})
	if all {
		list = append(list, issuerCABundles(tx)...)
		list = append(list, organisationCertificates(tx)...)
		list = append(list, userCertificates(tx)...)
	}
	return list
}

// CheckNode returns the warning about the certificate of one node, nil if there is none.
func CheckNode(tx *kv.Tx, id string, status tables.NodeStatus, now time.Time) *Warning {
	renews, _ := renewalLeadTimes(tx)
	c, ok := nodeCertificate(tx, id, status, renews)
	if !ok {
		return nil
	}
	return Check(c, now)
}

// renewalLeadTimes returns how long before their expiry the rule in force renews certificates, 0
// without one.
func renewalLeadTimes(tx *kv.Tx) (nodes, service time.Duration) {
	if rule := RuleInForce(tx); rule != nil {
		return rule.leadTime(rule.NodeDays), rule.leadTime(rule.ServiceDays)
	}
	return 0, 0
}

// nodeCertificate returns the endorsed certificate of a trusted node. A retired node's certificate
// is not renewed, and a pending node has none.
func nodeCertificate(tx *kv.Tx, id string, status tables.NodeStatus,
	renews time.Duration) (Certificate,
	bool) {
	if status != tables.NodeTrusted {
		return Certificate{}, false
	}
	text, ok := tables.EndorsedCerts.PEM(tx, id)
	if !ok {
		return Certificate{}, false
	}
	cert, err := keys.ParseCertPEM([]byte(text))
	if err != nil {
		return Certificate{}, false
	}
	return Certificate{
		Kind: Node, Name: id, Renewable: true, Window: keys.CertValidity(cert),
		RenewalLeadTime: renews,
	}, true
}

// issuerCABundles returns the CA bundles that serve to fetch keys of token issuers. Other bundles
// belong to the application.
func issuerCABundles(tx *kv.Tx) (list []Certificate) {
	seen := map[string]bool{}
	_ = tables.JWTIssuers.Each(tx, func(_ string, issuer tables.JWTIssuer) bool {
		name := issuer.CACertBundleName
		if !issuer.AutoRefresh || name == "" || seen[name] {
			return true
		}
		seen[name] = true
		if text, ok, err := tables.CACertBundles.Get(tx, name); err == nil && ok {
			if w, ok := bundleWindow([]byte(text)); ok {
				list = append(list, Certificate{
					Kind: CABundle, Name: name, Renewable: true, Window: w,
				})
			}
		}
		return len(seen) < maxBundles
	})
	return list
}

// bundleWindow returns the time in which all authorities in a bundle are valid. Of several
// certificates with one name the last to end counts, because it replaces the others.
func bundleWindow(text []byte) (w keys.Validity, ok bool) {
	last := map[string]keys.Validity{}
	certs := keys.SplitCertsPEM(bytes.TrimSpace(text))
	for _, one := range certs[:min(len(certs), maxBundleCerts)] {
		cert, err := keys.ParseCertPEM(one)
		if err != nil {
			continue
		}
		name := string(cert.RawSubject)
		if known, ok := last[name]; !ok || cert.NotAfter.After(known.NotAfter) {
			last[name] = keys.CertValidity(cert)
		}
	}
	for _, each := range last {
		if !ok || each.NotAfter.Before(w.NotAfter) {
			w, ok = each, true
		}
	}
	return w, ok
}
