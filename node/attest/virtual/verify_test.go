package virtual

import (
	"encoding/base64"
	"strings"
	"testing"

	"concordat/node/attest"
	"concordat/tests/fixture"
)

func TestQuotesAreReadStrictly(t *testing.T) {
	host := strings.Repeat("ab", 32)
	data := base64.StdEncoding.EncodeToString(make([]byte, 32))
	long := base64.StdEncoding.EncodeToString(append(make([]byte, 63), 7))
	text := func(host, measurement, data string) string {
		return `{"host_data":"` + host + `","measurement":"` + measurement +
			`","report_data":"` + data + `"}`
	}
	for _, c := range []struct {
		name, quote string
		ok          bool
	}{
		{"plain", text(host, "code", data), true},
		{"64 bytes of report data", text(host, "code", long), true},
		{"characters that HTML knows", text(host, "<a&b>", data), true},
		{"longest measurement", text(host, strings.Repeat("m", 256), data), true},
		{"longer measurement", text(host, strings.Repeat("m", 257), data), false},
		{"no measurement", text(host, "", data), false},
		{"host data in upper case", text(strings.ToUpper(host), "code", data), false},
		{"host data too short", text(host[2:], "code", data), false},
		{"host data too long", text(host+"ab", "code", data), false},
		{"host data that is not hexadecimal", text(strings.Repeat("xy", 32), "code", data), false},
		{"31 bytes of report data", text(host, "code", base64.StdEncoding.EncodeToString(make([]byte, 31))), false},
		{"65 bytes of report data", text(host, "code", base64.StdEncoding.EncodeToString(make([]byte, 65))), false},
		{"report data that is not base64", text(host, "code", "!"), false},
		{"report data with stray bits", text(host, "code", data[:len(data)-2]+"B="), false},
		{"another order", `{"measurement":"code","report_data":"` + data + `","host_data":"` + host + `"}`, true},
		{"a member too many", strings.TrimSuffix(text(host, "code", data), "}") + `,"x":1}`, false},
		{"names in another case", strings.Replace(text(host, "code", data), "measurement", "Measurement", 1), false},
		{"a member missing", `{"host_data":"` + host + `","measurement":"code"}`, false},
		{"spaces", " " + text(host, "code", data), true},
		{"something behind the end", text(host, "code", data) + "x", false},
		{"not an object", `["a"]`, false},
		{"nothing", ``, false},
		{"endless", text(host, strings.Repeat("m", 1<<20), data), false},
	} {
		got, err := Verifier{}.Verify(&attest.Evidence{
			Format: attest.FormatVirtual, Quote: []byte(c.quote),
			Measurement: "what the provider says", HostData: "likewise",
		})
		fixture.Equal(t, c.ok, err == nil, c.name, err)
		if c.ok && (got.HostData != host || got.Format != attest.FormatVirtual ||
			got.Measurement == "what the provider says") {
			t.Errorf("%s: claims %+v", c.name, got)
		}
		if err != nil && len(err.Error()) > 200 {
			t.Errorf("%s: the error quotes the input: %v", c.name, err)
		}
	}
}

func TestReportDataFillsTheFirstHalf(t *testing.T) {
	p := fixture.Must(New(strings.NewReader("program")))(t)
	e := fixture.Must(p.Attest(attest.BindKey([]byte("key"))))(t)
	c := fixture.Must(Verifier{}.Verify(e))(t)
	if !c.BoundTo([]byte("key")) || [32]byte(c.ReportData[32:]) != [32]byte{} {
		t.Errorf("report data %x", c.ReportData)
	}
}

func FuzzQuote(f *testing.F) {
	f.Add([]byte(`{"host_data":"` + strings.Repeat("ab", 32) +
		`","measurement":"code","report_data":"` +
		base64.StdEncoding.EncodeToString(make([]byte, 32)) + `"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := Verifier{}.Verify(&attest.Evidence{Format: attest.FormatVirtual, Quote: b})
		if err != nil {
			return
		}
		if c.Measurement == "" || len(c.Measurement) > maxMeasurement ||
			len(c.HostData) != 2*hostDataSize {
			t.Fatalf("%q is read as %+v", b, c)
		}
	})
}

func TestQuoteHasTheShapeServicesStore(t *testing.T) {
	p := fixture.Must(New(strings.NewReader("program")))(t)
	ev := fixture.Must(p.Attest(attest.ReportData{1}))(t)
	const want = `{"host_data":"1310ca2c8932dbd118668bd97442558a3e1f546b5e15c69699dfbd6024f548d8",` +
		`"measurement":"Insecure hard-coded virtual measurement v1","report_data":"AQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="}`
	got := string(ev.Quote)
	fixture.Equal(t, got, want, "quote")
}
