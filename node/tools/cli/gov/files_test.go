package gov_test

import (
	"encoding/binary"
	"io"
	"net/http"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/youmark/pkcs8"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

// utf16Of returns a text as PowerShell saves it.
func utf16Of(text string) []byte {
	b := []byte("\xff\xfe")
	for _, unit := range utf16.Encode([]rune(text)) {
		b = binary.LittleEndian.AppendUint16(b, unit)
	}
	return b
}

// TestProposalsAreSignedAsTheFileSays: in UTF-8, and with the same bytes if the file was UTF-8.
func TestProposalsAreSignedAsTheFileSays(t *testing.T) {
	var signed []byte
	real := &fakeService{status: "Committed"}
	flags := startService(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, ":create") {
			body, _ := io.ReadAll(r.Body)
			if m, err := cose.ParseGov(body); err == nil {
				signed = m.Payload
			}
		}
		real.ServeHTTP(w, r)
	}))
	const text = "{\r\n  \"actions\": [{\"name\": \"set_note\", \"args\": {\"text\": \"Jürgen\"}}]\r\n}\r\n"
	for what, b := range map[string][]byte{
		"UTF-8": []byte(text), "with a mark": []byte("\xef\xbb\xbf" + text),
		"UTF-16": utf16Of(text),
	} {
		signed = nil
		flags.gov(t, "propose", fixture.Save(t, "p.json", b)).Exits(cmdutil.ExitOK)
		fixture.Equal(t, string(signed), text, what)
	}
	// A service's own constitution may accept proposals that are not JSON.
	const other = "add Bob // please"
	signed = nil
	flags.gov(t, "propose", fixture.Save(t, "p.txt", other)).Exits(cmdutil.ExitOK)
	fixture.Equal(t, string(signed), other, "another form")
	signed = nil
	flags.gov(t, "propose", fixture.Save(t, "p.json", utf16Of(text)), "--unchecked").
		Exits(cmdutil.ExitOK)
	fixture.SlicesEqual(t, signed, utf16Of(text), "unchecked")
}

// The passphrase comes from a file, or the error says how to give it.
func TestKeysWithAPassphrase(t *testing.T) {
	flags := startService(t, &fakeService{status: "Committed"})
	file := flags[len(flags)-1]
	key := fixture.Must(keys.ParsePrivateKeyPEM(fixture.File(t, file)))(t)
	sealed := fixture.Must(pkcs8.MarshalPrivateKey(key.ECDSA(), []byte("correct horse"), nil))(t)
	fixture.Write(t, file, sealed)
	for what, tt := range map[string]struct {
		phrases, want string
		code          int
	}{
		"right":             {"correct horse", "", cmdutil.ExitOK},
		"of Windows":        {string(utf16Of("correct horse\r\n")), "", cmdutil.ExitOK},
		"one of several":    {"another\n\ncorrect horse\n", "", cmdutil.ExitOK},
		"wrong":             {"hunter2\n", file + ": the passphrase does not open it", cmdutil.ExitError},
		"with a blank more": {"correct horse \n", "the passphrase does not open it", cmdutil.ExitError},
		"none":              {"\n", "0 lines with a passphrase: want 1 to 16", cmdutil.ExitError},
	} {
		got := flags.gov(t, "vote", "p1", "--no", "--passphrase-file",
			fixture.Save(t, "phrase", tt.phrases)).Exits(tt.code).PrintsStderr(tt.want)
		if strings.Contains(got.Errs, "hunter2") {
			t.Errorf("%+v %+v %+v", what, tt.want, got)
		}
	}
	// in its old encoding, as a passphrase whose bytes are not valid text
	const windows = "J\xfcrgen"
	sealed = fixture.Must(pkcs8.MarshalPrivateKey(key.ECDSA(), []byte(windows), nil))(t)
	fixture.Write(t, file, sealed)
	for phrase, want := range map[string]int{
		windows: cmdutil.ExitOK, "J\xfcrg": cmdutil.ExitError,
	} {
		got := flags.gov(t, "vote", "p1", "--no", "--passphrase-file",
			fixture.Save(t, "phrase", phrase+"\n")).Exits(want)
		if strings.Contains(got.Errs, "0xfc") {
			t.Errorf("%+v %+v", phrase, got)
		}
	}
	flags.gov(t, "vote", "p1", "--no", "--passphrase-file", fixture.Save(t, "phrase", utf16Of("hunter2")[2:])).
		Exits(cmdutil.ExitError).PrintsStderr("without a byte-order mark")
	flags.gov(t, "vote", "p1", "--no").Exits(cmdutil.ExitError).
		PrintsStderr(file + ": it is encrypted with a passphrase: there is no terminal to ask for it: name a file that holds it with --passphrase-file")
}
