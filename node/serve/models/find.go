package models

import (
	"encoding/json"
	"net/http"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
)

// Version is one version of a model, as a transaction sees it.
type Version struct {
	Name string
	tables.ModelVersion
	// Versions are the digests of all versions of that name, in the order of the row.
	Versions []string

	row keyRow
}

// Ready reports whether the file was uploaded and checked, and reached a majority of the nodes.
func (v *Version) Ready() bool { return v.row.Ready != nil }

// Caller is who calls a model.
type Caller struct {
	Identity *frontend.Identity // nil without credentials
	App      bool               // the application calls: then Identity does not count
	Auditor  bool               // the version's auditors are admitted too
}

// HasModels reports whether members voted any model in.
func HasModels(tx *kv.Tx) (found bool) {
	tx.Map(tables.ModelsTable).ForEach(func(_, _ []byte) bool {
		found = true
		return false
	})
	return found
}

// Find returns a version that the caller may use. Without a digest it returns the default one: the
// version that was voted in last, of those that are ready and not on standby.
func Find(tx *kv.Tx, name, digest string, c Caller) (*Version, error) {
	v, err := findVersion(tx, name, digest)
	if err != nil {
		return nil, err
	}
	switch {
	case v.admitsCaller(tx, c):
		return v, nil
	case c.App:
		return nil, frontend.Errorf(http.StatusForbidden, frontend.CodeAuthorizationFailed,
			"The application may not call model %s: members allow it with the argument app of set_model.", name)
	}
	return nil, frontend.Errorf(http.StatusForbidden, frontend.CodeAuthorizationFailed,
		"This caller may not use model %s: members name the callers with set_model.", name)
}

func findVersion(tx *kv.Tx, name, digest string) (*Version, error) {
	m, _, err := tables.Models.Get(tx, name)
	if err != nil {
		return nil, err
	}
	return selectVersion(tx, name, m, digest)
}

// selectVersion finds a version in the row of a name.
func selectVersion(tx *kv.Tx, name string, m tables.Model,
	digest string) (found *Version, err error) {
	for _, terms := range slices.Backward(m.Versions) {
		if digest == "" && terms.Standby || digest != "" && terms.Digest != digest {
			continue
		}
		v := &Version{Name: name, ModelVersion: terms}
		if v.row, err = readKeyRow(tx, &terms); err != nil {
			return nil, err
		}
		if found == nil || v.Ready() { // if none is ready, the newest one says so
			found = v
		}
		if v.Ready() {
			break
		}
	}
	if found == nil {
		return nil, notFoundError(name, digest, len(m.Versions))
	}
	for i := range m.Versions {
		found.Versions = append(found.Versions, m.Versions[i].Digest)
	}
	return found, nil
}

func notFoundError(name, digest string, versions int) error {
	const status, code = http.StatusNotFound, frontend.CodeResourceNotFound
	switch {
	case versions == 0:
		return frontend.Errorf(status, code,
			"There is no model %.80q: members vote one in with set_model.", name)
	case digest == "":
		return frontend.Errorf(status, code,
			"All versions of model %s are on standby: name one by its digest.", name)
	}
	return frontend.Errorf(status, code,
		"Model %s has no version %.80q: a version is the SHA-256 of a file that members voted in.",
		name, digest)
}

func (v *Version) admitsCaller(tx *kv.Tx, c Caller) bool {
	if c.App {
		return v.Callers.App
	}
	id := certID(c.Identity)
	return v.Callers.Anyone ||
		allowsID(v.Callers.Users, id) && isUser(tx, c.Identity) ||
		namesRenewedUser(tx, v.Callers.Users, c.Identity) ||
		allowsID(v.Callers.Members, id) && isMember(tx, id) ||
		hasMatchingToken(c.Identity, v.Callers.Tokens) ||
		c.Auditor && v.Audits(tx, c.Identity)
}

// Audits reports whether a caller is one of the version's auditors.
func (v *Version) Audits(tx *kv.Tx, who *frontend.Identity) bool {
	id := certID(who)
	return slices.Contains(v.Auditors, id) && (isUser(tx, who) || isMember(tx, id)) ||
		namesRenewedUser(tx, v.Auditors, who)
}

// allowsUploadBy reports whether a caller may upload the version's file.
func (v *Version) allowsUploadBy(tx *kv.Tx, who *frontend.Identity) bool {
	id := certID(who)
	return isMember(tx, id) || id == v.Owner && isUser(tx, who) ||
		namesRenewedUser(tx, []string{v.Owner}, who)
}

// namesRenewedUser reports whether a list has the id of another certificate of a user's account.
func namesRenewedUser(tx *kv.Tx, ids []string, who *frontend.Identity) bool {
	id := certID(who)
	if id == "" || !tables.HasRenewed(tx, id) || !isUser(tx, who) {
		return false
	}
	account := tables.AccountOf(tx, id)
	return slices.ContainsFunc(ids, func(listed string) bool {
		return tables.AccountOf(tx, listed) == account
	})
}

// certID returns the id of the caller's certificate, "" if there is none.
func certID(who *frontend.Identity) string {
	if who == nil || who.CertPEM == "" {
		return ""
	}
	return who.ID
}

func allowsID(ids []string, id string) bool {
	return slices.Contains(ids, id) || slices.Contains(ids, tables.Everyone)
}

// isUser reports whether a caller has a user's present certificate, or the former one of an
// overlap. Only the policy for users checks the deadline of that.
func isUser(tx *kv.Tx, who *frontend.Identity) bool {
	id := certID(who)
	if id == "" || tables.UserCerts.Has(tx, id) {
		return id != ""
	}
	_, overlaps := tables.FindOverlap(tx, id)
	return overlaps && who.Policy == "user_cert"
}

func isMember(tx *kv.Tx, id string) bool {
	m, ok, err := tables.Members.Get(tx, id)
	return id != "" && ok && err == nil && m.Status == tables.MemberActive
}

// hasMatchingToken reports whether the caller has a token of that issuer for that audience.
func hasMatchingToken(who *frontend.Identity, want *tables.TokenCallers) bool {
	if want == nil || who == nil || who.JWT == nil || who.JWT.KeyIssuer != want.Issuer {
		return false
	}
	var claims map[string]any
	if json.Unmarshal(who.JWT.Payload, &claims) != nil {
		return false
	}
	if several, ok := claims["aud"].([]any); ok {
		return slices.Contains(several, any(want.Audience))
	}
	return claims["aud"] == want.Audience
}
