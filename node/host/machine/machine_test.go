package machine

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/node/cluster/boot"
	"concordat/tests/fixture"
)

const goodSettings = `{"network":{"address":"10.0.2.15/24","gateway":"10.0.2.2","dns":["169.254.0.9"]}}`

func TestSettings(t *testing.T) {
	s := fixture.Must(loadSettings(fixture.Save(t, SettingsFile, goodSettings)))(t)
	fixture.Equal(t, string(fixture.Encode(t, s)), goodSettings[:len(goodSettings)-2]+`,"mtu":1460}}`)
	const address = `{"network":{"address":"10.0.0.1/8",`
	for text, want := range map[string]string{
		``: "EOF", `{}`: "address: want", `null`: "address: want", goodSettings + `{}`: "goes on",
		`{"env":["GODEBUG=x"]}`:                    `unknown field "env"`,
		`{"network":{"address":"10.0.0.1"}}`:       "no '/'",
		`{"network":{"address":"127.0.0.1/8"}}`:    "address: want",
		`{"network":{"address":"2001:db8::1/8"}}`:  "address: want",
		address + `"gateway":"::ffff:10.0.0.2"}}`:  "gateway: want",
		address + `"dns":["fe80::1%x\noptions"]}}`: "dns: want IPv4",
		address + `"dns":["","","",""]}}`:          "at most 3",
		address + `"mtu":9001}}`:                   "mtu: want",
		strings.Repeat(" ", maxSettingsSize+1):     "concordat image disk",
	} {
		fixture.Fails(t, fixture.Err(loadSettings(fixture.Save(t, SettingsFile, text))), want, text)
	}
	absent := filepath.Join(t.TempDir(), SettingsFile)
	fixture.Fails(t, fixture.Err(loadSettings(absent)), os.ErrNotExist)
}

func TestTheTimeServersName(t *testing.T) {
	s := fixture.Must(parseSettings([]byte(goodSettings)))(t)
	for want, servers := range map[string][]string{
		"":                   {"time.example", "0.pool.example.:1123", "time", "192.0.2.1", "169.254.0.9:65535"},
		"the machine itself": {"127.0.0.1:123", "localhost"},
		"ntp: want": {
			":123", "a:", "a:0", "a:65536", "a:ntp", "a:1:2", "[2001:db8::1]:123", "2001:db8::1", "192.0.2",
			"192.0.2.256", "224.0.1.1", "0.0.0.0", "a..b", "a,b", "a\n", "ntp://a", strings.Repeat("a", 254),
		},
	} {
		for _, s.NTP = range servers {
			fixture.FailsOrNoError(t, fixture.Err(parseSettings(fixture.Encode(t, s))), want, s.NTP)
		}
	}
	s.NTP, s.Network.DNS = "time.example", nil
	fixture.Fails(t, s.Validate(), "no name server")
	fixture.Equal(t, withNTPPort(s.NTP), "time.example:123")
}

func FuzzSettings(f *testing.F) {
	f.Add([]byte(`{"ntp":"time.example:123",` + goodSettings[1:]))
	f.Add([]byte(goodSettings))
	f.Fuzz(func(t *testing.T, text []byte) {
		s, err := parseSettings(text)
		if err != nil {
			return
		}
		again := fixture.Encode(t, s)
		s = fixture.Must(parseSettings(again))(t)
		fixture.Equal(t, string(fixture.Encode(t, s)), string(again))
		fixture.Equal(t, len(s.Network.Address.Addr().AsSlice()), 4)
	})
}

func TestASetbackIsTakenOnce(t *testing.T) {
	dir := t.TempDir()
	want := boot.Setback{Refusal: boot.Refusal{Service: "s", Reason: "r", Backoff: time.Second}, Failure: "f"}
	fixture.Check(t, StoreSetback(dir, want))
	fixture.Returns(TakeSetback(dir))(t, want)
	fixture.Returns(TakeSetback(dir))(t, boot.Setback{})
	fixture.Write(t, filepath.Join(dir, setbackFile), `{"Failure":"f","Refusal":3}`)
	fixture.Returns(TakeSetback(dir))(t, boot.Setback{})
}

func FuzzSetback(f *testing.F) {
	long, _ := json.Marshal(boot.Setback{Failure: strings.Repeat("\x1b[2J\n", 2000)})
	f.Add(long)
	f.Add([]byte(`{"Refusal":{"Reason":"a\nb"}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		s := parseSetback(text)
		for _, text := range []string{s.Failure, s.Refusal.Reason, s.Refusal.Service} {
			if len(text) > maxReasonSize+len("…") || strings.ContainsAny(text, "\x1b\r\n") {
				t.Errorf("%q", text)
			}
		}
	})
}

func TestOnlyARefusalDelaysTheRestart(t *testing.T) {
	fixture.Equal(t, restartDelay(1, time.Second), refusalDelay)
	fixture.Equal(t, restartDelay(-1, time.Second), refusalDelay)
	fixture.Equal(t, restartDelay(1, time.Hour), 0)
	fixture.Equal(t, restartDelay(ExitRestart, time.Second), 0)
}

// The first process walks the list of all places, and the image was packed from that of one.
func TestEachPlaceKeepsTheOrderOfDrivers(t *testing.T) {
	for _, place := range []string{SNP, TDX, Azure} {
		own := Drivers(place)
		fixture.SlicesEqual(t, own, slices.DeleteFunc(Drivers(SNP, TDX, Azure),
			func(name string) bool { return !slices.Contains(own, name) }))
		fixture.Equal(t, strings.Contains(CommandLine(place), "=acpi_init "), place != Azure, place)
	}
}
