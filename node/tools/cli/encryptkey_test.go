package cli

import (
	"encoding/pem"
	"path/filepath"
	"testing"

	"concordat/ledger/keys"
	"concordat/node/client/credential"
	"concordat/tests/fixture"
)

func TestAKeyGetsAPassphrase(t *testing.T) {
	dir := t.TempDir()
	runCLI(t, "keygen", "--name", "m", "--post-quantum", "--dir", dir).Exits(exitOK)
	fixture.Equal(t, keys.IsHybridPEM(fixture.File(t, dir, "m_enc_pubk.pem")), true)
	phrases := fixture.Save(t, "phrases", "open sesame\n")
	with := func(phrase string) credential.Reader {
		return credential.Reader{AskPassphrases: func(string) ([][]byte, error) {
			return [][]byte{[]byte(phrase)}, nil
		}}
	}
	// The library for PKCS#8 opens the second key, which shows that the format is the usual one.
	for _, name := range []string{"m_enc_privk.pem", "m_privk.pem"} {
		key := filepath.Join(dir, name)
		args := []string{"encrypt-key", key, key + ".copy", "--passphrase-file", phrases}
		runCLI(t, args...).Exits(exitOK)
		fixture.SlicesEqual(t, fixture.Must(with("open sesame").ReadKey(key+".copy"))(t),
			fixture.File(t, key))
		fixture.Fails(t, fixture.Err(with("other").ReadKey(key+".copy")), "does not open it")
		runCLI(t, args...).Fails().PrintsStderr("holds a private key")
	}
	hybrid := filepath.Join(dir, "m_enc_privk.pem")
	runCLI(t, "encrypt-key", hybrid, hybrid+".2", "--passphrase-file",
		fixture.Save(t, "two", "a\nb\n")).Fails().PrintsStderr("exactly one passphrase")
	block, _ := pem.Decode(fixture.File(t, hybrid))
	block.Bytes = block.Bytes[:40]
	runCLI(t, "encrypt-key", fixture.Save(t, "short.pem", pem.EncodeToMemory(block)), hybrid+".3").
		Fails().PrintsStderr("damaged or truncated")
}
