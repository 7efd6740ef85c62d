// Package gologging is the sample of an application in Go. It is a log of messages by id, with two
// tables: a private one, which only the service can read, and a public one, which every auditor can
// read. It gives the same responses as js-apps/logging and uses the same tables, so members could
// replace one by the other. It also shows what only native code can do: receipts in COSE and their
// parts.
//
// Tables: "records" and "public:records"; with ?scope=S in the query "records-S" and
// "public:records-S". Key: the id as text. Value: the message.
package gologging

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"concordat/ledger"
	"concordat/node/app"
)

var (
	private = recordTable{app.NewMap("records", app.String, app.String), "private"}
	public  = recordTable{app.NewMap("public:records", app.String, app.String), "public"}
)

// Build registers the application.
func Build(a *app.App) error {
	a.LikeCCF()
	a.Info("Logging", "Messages by id, in a private and in a public table", "1.0.0")
	for _, t := range []recordTable{private, public} {
		t.registerEndpoints(a)
		t.registerHistory(a)
	}
	registerPrivate(a)
	registerPublic(a)
	registerCallers(a)
	registerCommitted(a)
	a.GenesisClaims(func(constitution string) ledger.Digest {
		return sha256.Sum256([]byte(constitution))
	})
	return nil
}

// The policies of most endpoints: a bearer token, or a user's certificate.
var userAuth = app.Auth(app.JWT, app.UserCert)

// recordTable is one of the two tables, with its name in paths.
type recordTable struct {
	app.Map[string, string]
	path string
}

// scopedMap returns the table that a request means.
func (t recordTable) scopedMap(c *app.Ctx) app.Map[string, string] {
	if scope, ok := c.Query("scope"); ok {
		return t.In(t.Name() + "-" + scope)
	}
	return t.Map
}

// scope is a parameter of all endpoints. It is declared here for the document, and
// recordTable.scopedMap reads it.
type scope struct {
	Scope *string `query:"scope"`
}

// record is a message as it is sent.
type record struct {
	ID    uint64  `json:"id"`
	Msg   string  `json:"msg"`
	Claim bool    `json:"record_claim,omitempty"`
	Scope *string `query:"scope" json:"-"`
}

func (r *record) key() string { return fmt.Sprint(r.ID) }

// byID asks for one record.
type byID struct {
	ID    string  `query:"id"`
	Scope *string `query:"scope"`
}

type message struct {
	Msg string `json:"msg"`
}

func (t recordTable) registerEndpoints(a *app.App) {
	base := "/log/" + t.path
	t.registerRecords(a, base)
	app.JSON(a, "DELETE", base+"/all", func(c *app.Ctx, _ scope) (bool, error) {
		return true, t.scopedMap(c).Clear(c)
	}, userAuth, app.Idempotent(), app.Summary("Delete all records"))
	app.JSON(a, "GET", base+"/count", func(c *app.Ctx, _ scope) (int, error) {
		return t.scopedMap(c).Size(c)
	}, userAuth, app.ReadOnly(), app.Summary("The number of records"))
	app.JSON(a, "GET", base+"/backup", t.getRecord, userAuth, app.ReadOnly(),
		app.Redirect(app.RedirectToBackup), app.Summary("Read a record on a backup"))
}

// registerRecords adds the endpoints that both tables have. Those of the public one have
// conditions.
func (t recordTable) registerRecords(a *app.App, base string) {
	post, get, remove := t.postRecord, t.getRecord, t.removeRecord
	if t.path == "public" {
		post, get, remove = t.conditionalPost, t.conditionalGet, t.conditionalRemove
	}
	app.JSON(a, "POST", base, post, userAuth, app.Idempotent(), app.Summary("Write a record"))
	reads := []app.Option{userAuth, app.ReadOnly(), app.Summary("Read a record")}
	removes := []app.Option{userAuth, app.Idempotent(), app.Summary("Delete a record")}
	if t.path == "public" {
		notModified := app.Answer(http.StatusNotModified, "", "The client has it already", nil)
		reads, removes = append(reads, notModified), append(removes, notModified)
	}
	app.JSON(a, "GET", base, get, reads...)
	app.JSON(a, "DELETE", base, remove, removes...)
}

func (t recordTable) postRecord(c *app.Ctx, r record) (bool, error) {
	return true, t.scopedMap(c).Put(c, r.key(), r.Msg)
}

func (t recordTable) getRecord(c *app.Ctx, in byID) (*message, error) {
	msg, ok, err := t.scopedMap(c).Get(c, in.ID)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, notFound(c, in.ID)
	}
	return &message{msg}, nil
}

func (t recordTable) removeRecord(c *app.Ctx, in byID) (bool, error) {
	exists, err := t.scopedMap(c).Has(c, in.ID)
	if err == nil && !exists {
		err = notFound(c, in.ID)
	}
	if err != nil {
		return false, err
	}
	return true, t.scopedMap(c).Delete(c, in.ID)
}

// respondError answers in the form of the JavaScript application, which has its own errors.
func respondError(c *app.Ctx, status int, e any) error {
	body, err := json.Marshal(map[string]any{"error": e})
	if err == nil {
		err = c.Respond(status, "application/json", body)
	}
	if err != nil {
		return err
	}
	return app.ErrAnswered
}

type code struct {
	Code    string `json:"code"`
	Msg     string `json:"msg,omitempty"`
	Message string `json:"message,omitempty"` // of the errors of the node
}

// badRequestDoc documents the application's own errors, in addition to those of the node.
var badRequestDoc = app.Answer(http.StatusBadRequest,
	"application/json", "What is wrong with the request", struct {
		Error code `json:"error"`
	}{})

// textResponseDoc documents a response of plain text.
func textResponseDoc(status int, description string) app.Option {
	return app.Answer(status, "text/plain", description, "")
}

func notFound(c *app.Ctx, id string) error {
	return respondError(c, http.StatusNotFound,
		code{Code: app.CodeResourceNotFound, Message: noSuchRecordMessage(id)})
}

func noSuchRecordMessage(id string) string { return fmt.Sprintf("No such record: %s.", id) }

func invalidInput(c *app.Ctx, format string, args ...any) error {
	return respondError(c, http.StatusBadRequest,
		code{Code: app.CodeInvalidInput, Msg: fmt.Sprintf(format, args...)})
}

// ---- private records -------------------------------------------------------

func registerPrivate(a *app.App) {
	app.JSON(a, "POST", "/log/private/admin_only", postAsAdmin, app.Auth(app.UserCert),
		app.Idempotent(), app.Summary("Write a record as a user whose data says isAdmin"))
	app.JSON(a, "POST", "/log/private/prefix_cert", postPrefixed, userAuth, badRequestDoc,
		app.Idempotent(), app.Summary("Write a record with its author's id"))
	app.JSON(a, "POST", "/log/private/anonymous", private.postRecord, app.Auth(app.NoAuth),
		app.Idempotent(), app.Summary("Write a record without identity"))
	app.JSON(a, "POST", "/log/private/anonymous/v2", postAnonymous, app.Auth(app.NoAuth),
		app.Query("fail", false, true),
		app.Summary("Write a record marked as anonymous, and learn its transaction"))
	a.Handle("POST", "/log/private/raw_text/{id}", postText, userAuth, app.MaxBody(64<<10),
		app.Idempotent(), app.Summary("Write a record, the body is the message"),
		app.Answer(http.StatusOK, "application/json", "Written", true),
		textResponseDoc(http.StatusUnsupportedMediaType, "The body is not text"))
	app.JSON(a, "POST", "/log/blocking/private", func(c *app.Ctx, r record) (*recorded, error) {
		_, err := private.postRecord(c, r)
		return &recorded{r.ID}, err
	}, userAuth, app.Idempotent(), app.AfterCommit(),
		app.Summary("Write a record, and answer when it is committed"))
}

// recorded is the response of endpoints that answer after commit.
type recorded struct {
	ID uint64 `json:"id"`
}

// written is a response that names its transaction.
type written struct {
	Success bool   `json:"success"`
	TxID    string `json:"tx_id"`
}

// postAnonymous completes its response when the transaction has an id. With ?fail=true that fails,
// with the words of CCF's sample.
func postAnonymous(c *app.Ctx, r record) (*written, error) {
	c.OnLocalCommit(func(id ledger.TxID) error {
		if fail, _ := c.Query("fail"); fail == "true" {
			return errors.New("didn't set user_data!")
		}
		return c.JSON(written{true, id.String()})
	})
	return &written{}, private.scopedMap(c).Put(c, r.key(), "Anonymous: "+r.Msg)
}

func postAsAdmin(c *app.Ctx, r record) (bool, error) {
	var data struct {
		IsAdmin bool `json:"isAdmin"`
	}
	if json.Unmarshal(c.Caller().Data, &data) != nil || !data.IsAdmin {
		return false, app.Errorf(http.StatusForbidden, app.CodeAuthorizationFailed,
			"Only admins may access this endpoint.")
	}
	return private.postRecord(c, r)
}

func postPrefixed(c *app.Ctx, r record) (bool, error) {
	if c.Caller().ID == "" {
		return false, invalidInput(c,
			"The author is known by a certificate: call this endpoint as a user with one.")
	}
	return true, private.scopedMap(c).Put(c, r.key(), c.Caller().ID+": "+r.Msg)
}

func postText(c *app.Ctx) error {
	if kind, _ := c.Header("content-type"); kind != "text/plain" {
		return c.Text(http.StatusUnsupportedMediaType,
			fmt.Sprintf("Expected content-type 'text/plain'. Got '%s'.", kind))
	}
	if err := private.scopedMap(c).Put(c, c.RawParam("id"), string(c.Body())); err != nil {
		return err
	}
	return c.JSON(true)
}

// ---- public records --------------------------------------------------------

func registerPublic(a *app.App) {
	for path, format := range map[string]app.ReceiptFormat{
		"receipt": app.ReceiptJSON, "cose_receipt": app.ReceiptCOSE,
	} {
		app.JSON(a, "POST", "/log/blocking/public/"+path,
			func(c *app.Ctx, r record) (*recorded, error) {
				_, err := public.conditionalPost(c, r)
				return &recorded{r.ID}, err
			}, userAuth, app.Idempotent(), app.AfterCommitWithReceipt(format),
			app.Summary("Write a record, and answer when it is committed, with its receipt"))
	}
	a.Handle("POST", "/log/cose_signed_content", func(c *app.Ctx) error {
		return c.Text(http.StatusOK, string(c.Caller().Content))
	}, app.Auth(app.UserCOSESign1), app.SignedTarget(), app.Summary("The content of a signed request"),
		textResponseDoc(http.StatusOK, "The content"))
	a.Handle("GET", "/log/request_query", func(c *app.Ctx) error {
		return c.Text(http.StatusOK, c.RawQuery())
	}, app.Auth(app.NoAuth), app.ReadOnly(), app.Forward(app.ForwardNever),
		app.Summary("The query as the application sees it"),
		textResponseDoc(http.StatusOK, "The query"))
}
