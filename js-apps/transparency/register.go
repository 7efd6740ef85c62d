package transparency

import (
	"crypto"
	"crypto/sha256"
	"errors"
	"net/http"
	"time"

	"concordat/ledger"
	"concordat/ledger/scitt"
	"concordat/node/app"
)

// receiptTimeout is how long a registration waits for its receipt. Clients give up after five
// seconds, and would then not know the entry's id.
const receiptTimeout = 4 * time.Second

// dialect is how a client waits for a receipt. Its api-version tells.
type dialect int

const (
	standard   dialect = iota // SCRAPI: 201 with the receipt, or 202 and then 204
	redirects                 // 303, and then 302
	operations                // 202, and then /operations
)

// firstWithRedirects is the first api-version of its dialect. Versions are dates.
const firstWithRedirects = "2026-03-26"

func dialectOf(c *app.Ctx) dialect {
	switch version, _ := c.Query("api-version"); {
	case version == "":
		return standard
	case version >= firstWithRedirects:
		return redirects
	}
	return operations
}

// mediaType returns the type of a "receipt" or a "statement".
func (d dialect) mediaType(kind string) string {
	if d == redirects {
		return "application/scitt-" + kind + "+cose"
	}
	return typeCOSE
}

// register writes a statement that is admitted. finishRegistration makes the response.
func (s *service) register(c *app.Ctx) error {
	statement, err := s.admit(c.Context(), c.Body())
	if err != nil {
		return err
	}
	digest := sha256.Sum256(statement.Registered)
	c.SetClaims(digest)
	for _, mark := range marksOf(statement, digest) {
		if err := marks.Delete(c, mark); err != nil {
			return err
		}
	}
	if err := statements.Put(c, statementKey, statement.Registered); err != nil {
		return err
	}
	return c.Respond(http.StatusAccepted, "", nil)
}

// marksOf returns the marks by which lists find a statement with this digest.
func marksOf(statement *scitt.Statement, digest ledger.Digest) []string {
	list := []string{digestMark(digest[:])}
	if hash, file, err := statement.FileDigest(); err == nil && hash == crypto.SHA256 {
		list = append(list, digestMark(file))
	}
	if statement.Subject != "" {
		list = append(list, subjectMark(statement.Subject))
	}
	return list
}

// finishRegistration responds with the receipt, or with the place to ask for it.
func finishRegistration(c *app.Ctx, id ledger.TxID) error {
	if wait, _ := c.Query("waitForCommit"); wait != "true" && dialectOf(c) != standard {
		return respondAccepted(c, id)
	}
	past, ready, err := c.At(id, receiptTimeout)
	if e, ok := errors.AsType[*app.Error](err); ok && e.Code == app.CodeTransactionInvalid {
		return app.Unavailable(codeRolledBack,
			"The registration %s was lost in an election: send the statement again.", id)
	}
	if err != nil || !ready { // it is written, so an error would make the client repeat it
		return respondAccepted(c, id)
	}
	setLocation(c, "/entries/", id)
	return respondReceipt(c, http.StatusCreated, past)
}

func respondAccepted(c *app.Ctx, id ledger.TxID) error {
	switch dialectOf(c) {
	case operations:
		setLocation(c, "/operations/", id)
		return respondRunning(c, id)
	case redirects:
		setLocation(c, "/entries/", id)
		return c.Respond(http.StatusSeeOther, "", nil)
	}
	setLocation(c, "/entries/", id)
	c.SetHeader("retry-after", "1")
	return c.Respond(http.StatusAccepted, "", nil)
}

// setLocation names a resource at the host that the client addressed.
func setLocation(c *app.Ctx, folder string, id ledger.TxID) {
	location := folder + id.String()
	host, ok := c.Header("host")
	if !ok {
		host, _ = c.Header(":authority") // HTTP/2
	}
	if host != "" {
		location = "https://" + host + location
	}
	c.SetHeader("location", location)
}
