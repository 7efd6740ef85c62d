package cli

import (
	"bytes"
	"encoding/hex"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
)

func callSnapshot(t *testing.T, args ...string) fixture.CommandResult {
	return runCLI(t, append([]string{"snapshot", "verify"}, args...)...)
}

func TestSnapshotVerify(t *testing.T) {
	service := fixture.Dir(t, "ccf-services", "solo_js")
	file := filepath.Join(service, "snapshots", "snapshot_60_61.committed")
	var facts struct {
		Verified struct{ Secrets map[ledger.Seqno]string }
	}
	fixture.Decode(t, fixture.File(t, service, "facts.json"), &facts)
	dir := t.TempDir()
	put := func(name string, b []byte) string {
		name = filepath.Join(dir, name)
		fixture.Write(t, name, b)
		return name
	}
	var start ledger.Seqno
	for at := range facts.Verified.Secrets {
		if at <= 60 {
			start = max(start, at)
		}
	}
	right := put("right", []byte(facts.Verified.Secrets[start]+"\n"))
	wrong := put("wrong", []byte(strings.Repeat("ab", 32)))
	short, raw := put("short", []byte("abcd")), put("raw", bytes.Repeat([]byte{0xfa}, 32))
	b := fixture.File(t, file)
	b[len(b)/3] ^= 4
	spoiled := put("snapshot_60_61.committed", b)
	renamed := put("snapshot_60_62.committed", fixture.File(t, file))
	junk := put("snapshot_1_2.committed", []byte("{}"))
	other := put("elsewhere", fixture.File(t, file))

	certs, err := filepath.Glob(filepath.Join(service, "common", "service_cert_*.pem"))
	if err != nil || len(certs) == 0 {
		t.Fatal(certs, err)
	}
	cert := certs[0] // all have the same key
	for name, c := range map[string]struct {
		args []string
		code int
		want string
	}{
		"good":        {[]string{file}, 0, "is valid: the state at 2.60, proven by 2.61\n"},
		"private too": {[]string{file, "--ledger-secret", right}, 0, "\n  private   "},
		"wrong secret": {[]string{file, "--ledger-secret", wrong}, exitRefused,
			"check that --ledger-secret was the one in force at 60"},
		"no secret": {[]string{file, "--ledger-secret", short}, exitUsage,
			"want a file with 64 hex digits"},
		"a secret in bytes": {[]string{file, "--ledger-secret", raw}, exitUsage,
			"--ledger-secret: want a file with 64 hex digits"},
		"spoiled": {[]string{file, spoiled}, exitRefused,
			"1 of 2 snapshots prove nothing"},
		"renamed":      {[]string{renamed}, exitRefused, "its name says 60 and 62"},
		"junk":         {[]string{junk}, exitRefused, "malformed snapshot"},
		"another name": {[]string{other}, exitRefused, "is not the name of a snapshot"},
		"missing":      {[]string{filepath.Join(dir, "none")}, exitError, "no such file"},
		"no ledger": {[]string{file, "--ledger", filepath.Join(dir, "none")}, exitError,
			"--ledger: "},
		"no certificate": {[]string{file, "--service-cert", "none.pem"}, exitError,
			"name it with --service-cert"},
		"foreign service": {[]string{file, "--service-cert", fixture.Dir(t, "ccf-services",
			"trio_log", "common", "service_cert.pem")}, exitRefused, "not valid"},
	} {
		args := c.args
		if !strings.Contains(strings.Join(args, " "), "--service-cert") {
			args = append(args, "--service-cert", cert)
		}
		t.Run(name, func(t *testing.T) {
			callSnapshot(t, args...).Exits(c.code).PrintsAnywhere(c.want)
		})
	}
	var list []snapshotReport
	callSnapshot(t, file, "--service-cert", cert, "--output", "json").Exits(exitOK).Decode(&list)
	if len(list) != 1 || !list[0].Valid || list[0].Seqno != 60 || list[0].Public.Tables < 20 {
		t.Errorf("%+v", list)
	}
}

// A client had the digest of the forged file registered as a claim.
func TestOnlyTheLedgerOrASecretProves(t *testing.T) {
	s := notary.New(t)
	cert := fixture.Save(t, "cert.pem", s.PEM)
	secret := fixture.Save(t, "secret", hex.EncodeToString(s.Secret.Bytes()))
	beside, alone := filepath.Join(s.Dir, "snapshots"), filepath.Join(s.Dir, "elsewhere", "alone")
	for name, c := range map[string]struct {
		file *notary.File
		dir  string
		args []string
		want string // "" if it is valid
	}{
		"true": {&s.True, beside, nil, ""},
		"true, with the ledger": {
			&s.True, alone, []string{
				"--ledger", t.TempDir(), "--ledger", filepath.Join(s.Dir, "ledger"),
			}, "",
		},
		"true, with the secret": {
			&s.True, alone, []string{"--ledger-secret", secret}, "",
		},
		"true, and nothing that proves it": {
			&s.True, alone, nil, "name the folder with ledger entry 5 with --ledger",
		},
		"forged": {&s.Forged, beside, nil, "is about no snapshot"},
		"forged, with the ledger": {
			&s.Forged, alone, []string{"--ledger", filepath.Join(s.Dir, "ledger")},
			"is about no snapshot",
		},
		"forged, with the secret": {
			&s.Forged, alone, []string{"--ledger-secret", secret},
			"check that --ledger-secret was the one in force at",
		},
		"forged, alone": {&s.Forged, alone, nil, "--ledger"},
	} {
		want, says := exitOK, " is valid: "
		if c.want != "" {
			want, says = exitRefused, c.want
		}
		t.Run(name, func(t *testing.T) {
			callSnapshot(t, append(c.args, c.file.Put(t, c.dir), "--service-cert", cert)...).
				Exits(want).Prints(says)
		})
	}
}
