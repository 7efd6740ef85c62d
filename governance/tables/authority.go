package tables

// AuthorityRequest is the row of AuthorityRequestTable, as members voted it.
type AuthorityRequest struct {
	ValidityDays uint64 `json:"validity_days"`
}

// AuthorityCerts is the row of AuthorityTable. Both certificates are PEM.
type AuthorityCerts struct {
	// Cert is the authority's own, which clients keep as ca_cert.pem.
	Cert string `json:"cert"`
	// ServiceCert is the authority's certificate for the key of the newest service that it
	// certified. While a service is recovered, that is an earlier one.
	ServiceCert string `json:"service_cert"`
}
