package apptest_test

import (
	"testing"
	"time"

	"concordat/node/app"
	"concordat/node/app/apptest"
	"concordat/tests/fixture"
)

func TestAnAppInGoErasesASubject(t *testing.T) {
	names := app.NewErasableMap("names", app.String)
	var run func(*app.Ctx)
	s := apptest.New(t, func(a *app.App) error {
		handler := func(c *app.Ctx) error { run(c); return c.Text(200, "ran") }
		a.Handle("POST", "/now", handler, app.Auth(app.NoAuth))
		a.Handle("POST", "/past", handler, app.Auth(app.NoAuth), app.Historical())
		return nil
	})
	const txHeader = "x-ms-ccf-transaction-id"
	call := func(path, txID string, f func(*app.Ctx)) string {
		run = f
		r := s.Anonymous().Do(apptest.Request{
			Method: "POST", Target: path, Headers: map[string]string{txHeader: txID},
		})
		fixture.Equal(t, string(r.Body), "ran")
		return r.Headers[txHeader]
	}
	expect := func(tx app.Tx, subject, want string) {
		got, ok, err := names.Get(tx, subject)
		fixture.Returns(got, err)(t, want)
		fixture.Equal(t, ok, want != "")
	}
	var sealed []byte
	written := call("/app/now", "", func(c *app.Ctx) {
		fixture.Check(t, names.Put(c, "a", "first"))
		fixture.Check(t, names.Put(c, "b", "second"))
		fixture.Fails(t, names.Put(c, "", "third"), app.ErrSubject)
		fixture.Returns(names.Rows().Has(c, fixture.Must(c.SubjectID("a"))(t)))(t, true)
		sealed = fixture.Must(c.Seal("a", []byte("loose")))(t)
	})
	erased := call("/app/now", "", func(c *app.Ctx) {
		value, _, err := c.Open(sealed)
		fixture.Returns(string(value), err)(t, "loose")
		_, _, err = c.Open(value)
		fixture.Fails(t, err, app.ErrNotSealed)
		fixture.Returns(c.Erase("a"))(t, true)
		fixture.Check(t, names.Delete(c, "b"))
		expect(c, "a", "")
		expect(c, "b", "")
	})
	s.AdvanceTime(7 * 24 * time.Hour)
	call("/app/past", written, func(c *app.Ctx) {
		expect(c.Past(), "a", "")
		expect(c.Past(), "b", "second")
		_, ok, err := c.Open(sealed)
		fixture.Returns(ok, err)(t, false)
		fixture.Fails(t, fixture.Err(c.Erase("b")), "read-only")
		status := fixture.Must(c.ErasureStatus("a"))(t)
		fixture.Equal(t, status.State, app.ErasureComplete)
		fixture.Equal(t, status.Transaction.String(), erased)
	})
}
