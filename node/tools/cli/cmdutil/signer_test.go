package cmdutil

import (
	"os"
	"strings"
	"testing"

	"concordat/node/client"
	"concordat/tests/fixture"
)

func writeSignerScript(t *testing.T, text string) signerProgram {
	t.Helper()
	path := fixture.Save(t, "sign", "#!/bin/sh\n"+text)
	fixture.Check(t, os.Chmod(path, 0o755))
	return signerProgram(path)
}

// The digest goes in and the signature comes out through pipes. Nothing is an argument.
func TestSigner(t *testing.T) {
	p := writeSignerScript(t, `cat; echo "$#"`)
	got, err := p.sign(t.Context(), &client.ToSign{Alg: -35, Value: "abc="})
	if want := `{"alg":-35,"value":"abc="}` + "\n0\n"; err != nil || string(got) != want {
		t.Errorf("%q %v, want %q", got, err, want)
	}
}

// An error never repeats what the program wrote.
func TestSignerThatFails(t *testing.T) {
	for text, want := range map[string]string{
		"echo hidden; exit 3": "exit status 3", "head -c 100000 /dev/zero": "too long",
		"exec cat /dev/zero": "too long",
	} {
		got, err := writeSignerScript(t, text).sign(t.Context(), &client.ToSign{})
		if err == nil || got != nil || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %q %v, want %q", text, got, err, want)
		}
	}
}
