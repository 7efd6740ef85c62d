package app

import (
	"encoding/json"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

type inner struct {
	Deep *inner `json:"deep"`
}

type base struct {
	Kind string `json:"kind"`
}

type everything struct {
	base
	Text    string            `json:"text"`
	Maybe   *int32            `json:"maybe"`
	Omitted uint8             `json:"omitted,omitempty"`
	Zero    time.Time         `json:"zero,omitzero"`
	List    []bool            `json:"list"`
	Raw     []byte            `json:"raw"`
	Map     map[string]uint64 `json:"map"`
	ID      ledger.TxID       `json:"id"`
	Any     any               `json:"any"`
	JSON    json.RawMessage   `json:"json"`
	Hidden  string            `json:"-"`
	Query   string            `query:"q"`
	private int
}

const everythingSchema = `{"properties":{"any":{},"id":{"pattern":"^[0-9]+\\.[0-9]+$","type":"string"},"json":{},"kind":{"type":"string"},` +
	`"list":{"items":{"type":"boolean"},"type":"array"},"map":{"additionalProperties":{"maximum":18446744073709551615,"minimum":0,"type":"integer"},"type":"object"},` +
	`"maybe":{"maximum":2147483647,"minimum":-2147483648,"type":"integer"},"omitted":{"maximum":255,"minimum":0,"type":"integer"},` +
	`"raw":{"format":"byte","type":"string"},"text":{"type":"string"},"zero":{"format":"date-time","type":"string"}},` +
	`"required":["kind","text","list","raw","map","id","any","json"],"type":"object"}`

func TestSchema(t *testing.T) {
	for range 3 { // always the same
		got, err := json.Marshal(valueSchema(everything{private: 1}))
		if err != nil || string(got) != everythingSchema {
			t.Fatalf("got %s, %v\nwant %s", got, err, everythingSchema)
		}
	}
	got, err := json.Marshal(valueSchema(inner{}))
	if err != nil || len(got) > 1000 {
		t.Errorf("a type inside itself: %d bytes, %v", len(got), err)
	}
	for like, want := range map[any]string{
		nil: `{}`, 1.5: `{"type":"number"}`,
		int64(0): `{"maximum":9223372036854775807,"minimum":-9223372036854775808,"type":"integer"}`,
	} {
		if got, _ := json.Marshal(valueSchema(like)); string(got) != want {
			t.Errorf("%v: %s, want %s", like, got, want)
		}
	}
}

// The OpenAPI document has all that an endpoint declares.
func TestDocument(t *testing.T) {
	type in struct {
		Need string  `query:"need"`
		Can  *uint16 `query:"can"`
		Body string  `json:"body"`
	}
	built := fixture.Must(Build(func(a *App) error {
		a.Info("Title", "Description", "1.2.3")
		JSON(a, "POST", "/a", func(*Ctx, in) ([]int, error) {
			return nil, nil
		}, open, Summary("s", "d"))
		JSON(a, "GET", "/b", func(*Ctx, None) (None, error) { return None{}, nil }, open)
		a.Handle("GET", "/c", func(*Ctx) error { return nil }, open, Query("x", true, ""), Hidden())
		return nil
	})(newTestHost(nil)))(t)
	if built.Info.Version != "1.2.3" {
		t.Errorf("%+v", built.Info)
	}
	show := func(v any) string {
		b := fixture.Must(json.Marshal(v))(t)
		return string(b)
	}
	a, b, c := built.Endpoints[0], built.Endpoints[1], built.Endpoints[2]
	for _, x := range []struct{ got, want string }{
		{show(a.Doc.Request), `{"properties":{"body":{"type":"string"}},"required":["body"],"type":"object"}`},
		{show(a.Doc.Query), `[{"Name":"need","Required":true,"Schema":{"type":"string"}},{"Name":"can","Required":false,"Schema":{"maximum":65535,"minimum":0,"type":"integer"}}]`},
		{show(a.Doc.Response), `{"items":{"maximum":9223372036854775807,"minimum":-9223372036854775808,"type":"integer"},"type":"array"}`},
		{a.Doc.Summary + a.Doc.Description, "sd"},
		{show(b.Doc.Success), "204"}, {show(b.Doc.Request), "null"},
		{show(c.Doc.Query), `[{"Name":"x","Required":true,"Schema":{"type":"string"}}]`}, {show(c.Hidden), "true"},
	} {
		fixture.Equal(t, x.got, x.want)
	}
}
