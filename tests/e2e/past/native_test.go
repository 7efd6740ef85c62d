//go:build integration

package past

import (
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/node/app"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// nativeEnv is the variable that makes a process run the application in Go.
const nativeEnv = "IN_GO"

func TestMain(m *testing.M) {
	service.Main(m, func() {
		if os.Getenv(nativeEnv) != "" {
			app.Main("diary", buildDiary)
		}
	})
}

// diary has only the newest text. marks finds texts by a tag, and never has a row.
var (
	diary = app.NewMap("diary", app.String, app.String)
	marks = app.NewMap("marks", app.String, app.Bytes)
)

const patience = 2 * time.Minute

func buildDiary(a *app.App) error {
	a.LikeCCF()
	open := app.Auth(app.NoAuth)
	here := []app.Option{open, app.ReadOnly(), app.Forward(app.ForwardNever)}
	a.Handle("POST", "/diary/{tag}", writeEntry, open)
	a.Handle("GET", "/at/{id}/{timeout}", readReceipt, here...)
	a.Handle("GET", "/before/{tag}/{id}", readLast, here...)
	a.Handle("GET", "/list/{tag}/{id}", listEntries, here...)
	return nil
}

// writeEntry answers with the COSE receipt of its own transaction.
func writeEntry(c *app.Ctx) error {
	c.OnLocalCommit(func(id ledger.TxID) error {
		p, ready, err := c.At(id, patience)
		if !ready {
			return fmt.Errorf("not ready: %v", err)
		}
		body, err := p.COSEReceipt()
		if err != nil {
			return err
		}
		return c.Respond(http.StatusCreated, "application/cose", body)
	})
	if err := marks.Delete(c, c.Param("tag")); err != nil {
		return err
	}
	return diary.Put(c, "text", string(c.Body()))
}

func namedID(c *app.Ctx) ledger.TxID {
	id, _ := ledger.ParseTxID(c.Param("id"))
	return id
}

func readReceipt(c *app.Ctx) error {
	timeout, _ := time.ParseDuration(c.Param("timeout"))
	p, ready, err := c.At(namedID(c), timeout)
	if err != nil {
		return err
	} else if !ready {
		return c.NotYet("later")
	}
	r, err := p.Receipt()
	if err != nil {
		return err
	}
	return c.JSON(r)
}

func readLast(c *app.Ctx) error {
	seqno, ready, err := marks.LastWrite(c, c.Param("tag"), namedID(c).Seqno, patience)
	if err != nil {
		return err
	}
	return c.Text(http.StatusOK, fmt.Sprint(seqno, ready))
}

// listEntries starts the index, and lists the texts with a tag up to a transaction, two at a time.
func listEntries(c *app.Ctx) error {
	if err := c.Index("lists", marks.Name()); err != nil {
		return err
	}
	text := ""
	span := app.Span{Last: namedID(c).Seqno, Limit: 2, Timeout: patience}
	for span.First <= span.Last {
		seqnos, through, err := marks.WritesIn(c, c.Param("tag"), span)
		if err == nil {
			err = diary.ValuesAt(c, "text", seqnos, func(id ledger.TxID, value string) bool {
				text += fmt.Sprintf("%s %s, ", id, value)
				return true
			})
		}
		if err != nil {
			return err
		}
		span.First = through + 1
	}
	through, err := marks.IndexedThrough(c)
	if err != nil {
		return err
	}
	rows, err := marks.Size(c)
	if err != nil {
		return err
	}
	return c.Text(http.StatusOK, fmt.Sprintf("%s%d rows, %v", text, rows, through >= span.Last))
}

// No request is sent twice: the first answer is the final one, also on a node that has just joined.
func TestThePastInGo(t *testing.T) {
	t.Setenv(nativeEnv, "yes")
	s := service.Start(t, service.Options{})
	first, client := s.Leader(), s.HTTP("")
	var ids []ledger.TxID
	want := ""
	for i := range 10 {
		tag, text := []string{"even", "odd"}[i%2], fmt.Sprint("text ", i)
		r := service.Send(t, client, "POST", first.URL+"/app/diary/"+tag, nil, text).
			Must(http.StatusCreated)
		fixture.Must(receipt.Verify([]byte(r.Body), s.Cert(), receipt.Options{TxID: r.TxID()}))(t)
		if ids = append(ids, r.TxID()); tag == "odd" {
			want += fmt.Sprintf("%s %s, ", r.TxID(), text)
		}
	}
	for _, n := range []*sandbox.Node{first, s.Join()} {
		get := func(format string, args ...any) *service.Reply {
			return service.Send(t, client, "GET", n.URL+"/app"+fmt.Sprintf(format, args...), nil, "")
		}
		r := get("/at/%s/2m", ids[9]).Must(http.StatusOK)
		fixture.Must(receipt.Verify([]byte(r.Body), s.Cert(), receipt.Options{TxID: ids[9]}))(t)
		get("/at/%d.%d/2m", ids[0].View+1, ids[0].Seqno).
			Refused(http.StatusNotFound, app.CodeTransactionInvalid)
		get("/at/%d.99999/10ms", ids[0].View+9).Must(http.StatusAccepted)

		get("/before/odd/%s", ids[9]).Must(http.StatusInternalServerError).Contains("not indexed")
		get("/list/odd/%s", ids[9]).Text(want + "0 rows, true")
		get("/before/odd/%s", ids[4]).Text(fmt.Sprint(ids[3].Seqno, true))
		get("/before/odd/%s", ids[0]).Text("0 true")
	}
}
