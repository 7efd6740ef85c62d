package outguard

import (
	"archive/zip"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"software.sslmate.com/src/go-pkcs12"

	"concordat/ledger/keyring"
	"concordat/ledger/keys"
	"concordat/node/client/credential"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func checkOne(path string, inputs ...string) error {
	return Check([]Output{{Path: path, Source: "--out", Earlier: `^earlier`}}, inputs)
}

func derOf(text []byte) []byte {
	block, _ := pem.Decode(text)
	return block.Bytes
}

// forms returns a PEM file as people save it.
func forms(text []byte) map[string]string {
	wide := "\xff\xfe"
	for _, unit := range utf16.Encode([]rune(string(text))) {
		wide += string([]byte{byte(unit), byte(unit >> 8)})
	}
	return map[string]string{
		"PEM": string(text), "DER": string(derOf(text)), "UTF-16": wide,
		"no mark": wide[2:], "half UTF-16": wide[:len(wide)-1], "Latin-1": "J\xfcrgen\n" + string(text),
		"base64":     base64.StdEncoding.EncodeToString(derOf(text)) + "\n",
		"Notepad":    "\xef\xbb\xbf" + strings.ReplaceAll(string(text), "\n", "\r\n"),
		"after text": "Bag Attributes\n  name: x\n" + string(text),
		"variable":   "VALUE=" + strconv.Quote(string(text)), "cut short": string(text[:80]),
	}
}

func TestCredentialsAreRefusedInEveryForm(t *testing.T) {
	key := fixture.Must(pki.Key(t).PEM())(t)
	cert := pki.Service(t, keys.ValidForDays(time.Now(), 1)).PEM
	hybrid := fixture.Must(keys.GenerateHybridKey())(t)
	for _, c := range []struct {
		text []byte
		want string
	}{
		{key, holdsPrivateKey}, {fixture.Must(hybrid.PEM())(t), holdsPrivateKey},
		{fixture.Must(credential.EncryptKey(key, []byte("phrase")))(t), holdsPrivateKey},
		{cert, holdsCertificate},
	} {
		for form, content := range forms(c.text) {
			fixture.Fails(t, checkOne(fixture.Save(t, form, content)), form+" "+c.want+". Nothing was")
		}
	}
	parsedKey := fixture.Must(x509.ParsePKCS8PrivateKey(derOf(key)))(t)
	store := fixture.Must(pkcs12.Modern.Encode(parsedKey,
		fixture.Must(x509.ParseCertificate(derOf(cert)))(t), nil, "phrase"))(t)
	for content, want := range map[string]string{
		string(store): holdsPrivateKey, string(cert) + string(key): holdsPrivateKey,
		`{"private_key":` + strconv.Quote(string(key)) + "}": holdsPrivateKey,
		`{"kty": "EC", "crv": "P-256", "d": "AQ"}`:           holdsPrivateKey,
		string(fixture.Must(hybrid.PublicPEM())(t)):          holdsPublicKey,
		strings.Repeat("K7", 26) + "\n":                      holdsSecretKey,
		"apiVersion: v1\nkind: Secret\n":                     holdsSecretKey,
		keyring.Magic + "keyring_":                           isKeyring,
	} {
		fixture.Fails(t, checkOne(fixture.Save(t, "file", content)), want)
	}
}

// The first release wrote these files.
func TestStoredFilesAreRefusedAlsoAsCopiesAndWhenDamaged(t *testing.T) {
	stored := fixture.Must(zip.OpenReader(
		filepath.Join(fixture.Root(t), "tests/vectors/format1/testdata/p384.zip")))(t)
	defer stored.Close()
	for pattern, want := range map[string]string{
		"ledger/ledger_*": "is a ledger file", "snapshots/snapshot_*": "is a snapshot",
		"sealed/*.sealed.json": holdsSecret,
	} {
		names := fixture.Must(fs.Glob(stored, pattern))(t)
		fixture.Equal(t, len(names) > 0, true, pattern)
		for _, name := range names {
			content := fixture.Must(fs.ReadFile(stored, name))(t)
			fixture.Fails(t, checkOne(fixture.Save(t, path.Base(name), content)), want)
			fixture.Fails(t, checkOne(fixture.Save(t, "copy", content)), want)
			if want != holdsSecret {
				fixture.Fails(t, checkOne(fixture.Save(t, path.Base(name), "damaged")), want)
			}
		}
	}
}

func TestOtherFilesMayBeReplaced(t *testing.T) {
	cert := strconv.Quote(string(pki.Service(t, keys.ValidForDays(time.Now(), 1)).PEM))
	key := string(fixture.Must(pki.Key(t).PEM())(t))
	for name, content := range map[string]string{
		"empty_privk.pem": "", "note": "0 is no DER\n", "receipt.json": `{"cert":` + cert + "}",
		"ledger_2027": `{"leaf": 1}`, "statement.key": "\xd2\x84", "rows.csv": "earlier\n" + key,
	} {
		fixture.NoError(t, checkOne(fixture.Save(t, name, content)), name)
	}
	fixture.Check(t, checkOne(filepath.Join(t.TempDir(), "missing", "ledger_1")))
	fixture.Check(t, Check([]Output{{Path: os.DevNull}, {Path: os.DevNull}}, []string{os.DevNull}))
}

func TestLinksHideNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	fixture.Check(t, os.MkdirAll("app/src", 0o755))
	for name, content := range map[string]string{
		"body": "earlier", "app/src/a.js": "code", "app/result": "earlier", "shared.js": "code",
		"ledger_1": "damaged",
	} {
		fixture.Write(t, name, content)
	}
	for link, target := range map[string]string{
		"soft": "body", "softer": "soft", "src": "app/src", "app/shared.js": "../shared.js",
		"chunk": "ledger_1", "dangling": "future", "loop": "loop",
	} {
		fixture.Check(t, os.Symlink(target, link))
	}
	fixture.Check(t, os.Link("body", "hard"))
	const reads, inApp = "is a file that this command reads", "belongs to the folder app"
	for output, want := range map[string]string{
		"body": reads, "./app/../body": reads, "softer": reads, "hard": reads, "dangling": reads,
		"src/../../future": reads, "src/a.js": inApp, "shared.js": inApp, "chunk": isLedgerFile,
		"app/result": "", "app/new": "", "loop": "",
	} {
		fixture.FailsOrNoError(t, checkOne(output, "soft", "app", "future"), want, output)
	}
	fixture.Fails(t, Check([]Output{{Path: "future", Source: "--first"}, {Path: "dangling"}}, nil),
		"is also the file of --first")
	fixture.Fails(t, CheckEmptied(Output{Path: "app"}, []string{"src"}), "reads src in it")
	fixture.Check(t, CheckEmptied(Output{Path: "app"}, []string{"body", "app/missing"}))
}

func FuzzIdentify(f *testing.F) {
	for _, seed := range []string{"", "0\x84", "\x01\x00\xff", "-----BEGIN CERTIFICATE-----"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		if identify("file", append(content, "\n-----BEGIN PRIVATE KEY-----\n"...)) == "" &&
			strings.ToValidUTF8(string(content), "") == string(content) &&
			!strings.Contains(string(content), "\x00") {
			t.Error("a key after this text is not found")
		}
	})
}
