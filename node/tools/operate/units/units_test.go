package units

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/node/client/profile"
	"concordat/node/host/config"
	"concordat/node/tools/govern/founding"
	"concordat/tests/fixture"
)

const (
	chunkName   = "node/ledger/ledger_1-2.committed"
	instruction = "node/instruction"
)

func nodeConfig(port string) []byte {
	return []byte(`{"network": {"node_to_node_interface": {"bind_address": "127.0.0.1:9000"},
		"rpc_interfaces": {"main": {"bind_address": "127.0.0.1:` + port + `"}}},
		"command": {"type": "Auto"}, "ledger": {"directory": "node/ledger"}}`)
}

// rig is a server, with the clock of the workstation.
type rig struct {
	*testing.T
	Server
	made time.Time
}

func newRig(t *testing.T) *rig {
	return &rig{T: t, Server: Server{Root: t.TempDir(), ActAs: ActAsSelf}, made: time.Unix(1000, 0)}
}

func (r *rig) export(m Manifest, files founding.Files, data map[string]string) *Archive {
	r.made = r.made.Add(time.Second)
	m.Organisation, m.Made = "alice", r.made
	e := Export{m, files, map[string]string{}}
	for name, content := range data {
		e.Data[name] = fixture.Save(r, "data", []byte(content))
	}
	var packed bytes.Buffer
	fixture.Check(r, e.encode(&packed))
	return fixture.Must(ReadArchive(bytes.NewReader(packed.Bytes()), int64(packed.Len())))(r)
}

func (r *rig) installNode(port, recovery string, data map[string]string) *Installed {
	a := r.export(Manifest{Role: Node, Recovery: recovery},
		founding.Files{founding.NodeConfigFile: nodeConfig(port)}, data)
	return fixture.Must(r.Install(a, BackupSettings{}))(r)
}

func (r *rig) inNode(name string) string {
	return filepath.Join(r.Root, "var/lib/concordat/alice", name)
}

func (r *rig) read(name string) string { return string(fixture.File(r, r.inNode(name))) }

func TestAServerTakesALedgerOnlyIfItHasNoneOrForANewRecovery(t *testing.T) {
	r := newRig(t)
	r.installNode("8000", "", map[string]string{chunkName: "first"})
	r.installNode("8000", "", map[string]string{chunkName: "stale", instruction: "found\n"})
	fixture.Equal(t, r.read(chunkName)+r.read(instruction), "firstnone\n")

	recovery := map[string]string{chunkName: "restored", instruction: "recover"}
	aside := r.installNode("8000", "one", recovery).SetAside
	fixture.Equal(t, r.read(chunkName)+r.read(instruction), "restoredrecover")
	fixture.Equal(t, string(fixture.File(t, aside, "ledger", filepath.Base(chunkName))), "first")

	// The service has opened, and the workstation exports the same recovery again.
	fixture.Write(t, r.inNode(instruction), "none\n")
	fixture.Write(t, r.inNode(chunkName), "grown")
	r.installNode("8000", "", nil)
	r.installNode("8000", "one", recovery)
	fixture.Equal(t, r.read(chunkName)+r.read(instruction), "grownnone\n")
}

func TestAnInterruptedInstallationGoesOn(t *testing.T) {
	r, second := newRig(t), "node/ledger/ledger_3-4.committed"
	r.installNode("8000", "", map[string]string{chunkName: "first"})
	fixture.Write(t, r.inNode(unfinishedFile), "")
	r.installNode("8000", "", map[string]string{chunkName: "first", second: "second"})
	fixture.Equal(t, r.read(second), "second")
	fixture.Fails(t, fixture.Err(os.Stat(r.inNode(unfinishedFile))), os.ErrNotExist)
}

func TestTheOperatorsChangesStay(t *testing.T) {
	for _, isByHand := range []bool{false, true} {
		r := newRig(t)
		file := filepath.Join(r.Root, "etc/concordat/alice.json")
		r.installNode("8000", "", nil)
		if isByHand { // as the manual of 0.6.0 has it
			fixture.Check(t, os.Remove(filepath.Join(r.Root, "etc/concordat/alice.exported")))
		} else {
			fixture.Check(t, os.RemoveAll(r.inNode("")))
		}
		fixture.Write(t, file, bytes.Replace(nodeConfig("8000"), []byte(`"directory": "node/ledger"`),
			[]byte(`"chunk_size": "1MB"`), 1))
		for _, port := range []string{"8001", "8002"} {
			r.installNode(port, "", nil)
			c, _, err := config.Read(fixture.File(t, file))
			fixture.Check(t, err)
			fixture.Equal(t, founding.MainBind(c), "127.0.0.1:"+port)
			fixture.Equal(t, c.Ledger.ChunkSize.Bytes, 1<<20)
			fixture.Equal(t, c.Ledger.Directory, config.Default().Ledger.Directory)
		}
	}
}

func TestOnlyANodeWithTheSameKeysAndSettingsGoesOnRunning(t *testing.T) {
	r, key := newRig(t), "node/operator_privk.pem"
	export := func(port, keyText, recovery, hints string) *Archive {
		return r.export(Manifest{Role: Node, Recovery: recovery}, founding.Files{
			founding.NodeConfigFile: nodeConfig(port), key: []byte(keyText),
			founding.SeatHintsFile: []byte(hints),
		}, map[string]string{chunkName: "ledger"})
	}
	same := export("8000", "key", "", "other hints")
	fixture.Equal(t, r.HasNode(same), false)
	for _, lost := range []string{key, chunkName, "", "../../../../etc/concordat/alice.json"} {
		fixture.Must(r.Install(export("8000", "key", "", "hints"), BackupSettings{}))(t)
		fixture.Equal(t, r.HasNode(same), true)
		fixture.Equal(t, r.HasNode(export("8001", "key", "", "hints")), false)
		fixture.Equal(t, r.HasNode(export("8000", "new key", "", "hints")), false)
		fixture.Equal(t, r.HasNode(export("8000", "key", "a recovery", "hints")), false)
		fixture.Check(t, os.RemoveAll(r.inNode(lost)))
		fixture.Equal(t, r.HasNode(same), false, lost)
	}
}

func TestAnOlderExportIsRefused(t *testing.T) {
	r := newRig(t)
	older := r.export(Manifest{Role: Node}, nil, nil)
	fixture.Check(t, r.CheckNewer(older))
	r.installNode("8000", "", nil)
	fixture.Fails(t, r.CheckNewer(older), "has a newer export")
}

func TestTheBackupsSettingsStayUntilOthersAreGiven(t *testing.T) {
	r := newRig(t)
	file := filepath.Join(r.Root, "etc/concordat/alice.backup")
	install := func(b BackupSettings) error {
		a := r.export(Manifest{Role: Backup}, founding.Files{profile.FolderFile: []byte("{}")}, nil)
		return fixture.Err(r.Install(a, b))
	}
	fixture.Check(t, install(BackupSettings{"s3://a/b", []byte("# keys\r\nexport A=1\r\nB=2\r\n")}))
	fixture.Check(t, install(BackupSettings{Environment: []byte("B=3")}))
	fixture.Equal(t, string(fixture.File(t, file)), "BACKUP_PLACE='s3://a/b'\n# keys\nA=1\nB=3\n")
	fixture.Equal(t, fixture.Must(os.Stat(file))(t).Mode().Perm(), 0o600)
	fixture.Fails(t, install(BackupSettings{Place: r.Root}), "other files than a backup")

	for _, place := range []string{"backup", "/home/a/b", "/tmp", "/mnt/../etc/x", "/mnt/a'b", "/a\nB=1", "s3://a:b@c"} {
		fixture.Equal(t, BackupSettings{Place: place}.Validate() != nil, true, place)
	}
	fixture.Check(t, BackupSettings{Place: "/homes/back up"}.Validate())
}

func TestAnArchiveStaysInItsFolderAndItsBound(t *testing.T) {
	for _, e := range []Export{
		{Manifest{Role: Node, Organisation: "../a"}, nil, nil},
		{Manifest{Role: "root", Organisation: "a"}, nil, nil},
		{Manifest{Role: Node, Organisation: "a"}, founding.Files{"../../x": nil}, nil},
		{Manifest{Role: Node, Organisation: "a"}, founding.Files{"a": make([]byte, maxFilesBytes)}, nil},
	} {
		var packed bytes.Buffer
		fixture.Check(t, e.encode(&packed))
		_, err := ReadArchive(bytes.NewReader(packed.Bytes()), int64(packed.Len()))
		fixture.Equal(t, err != nil, true, e.Manifest)
	}
}

func FuzzReadArchive(f *testing.F) {
	var packed bytes.Buffer
	e := Export{Manifest{Role: Node, Organisation: "a"}, founding.Files{"node/a": nil}, nil}
	fixture.Check(f, e.encode(&packed))
	f.Add(packed.Bytes())
	f.Fuzz(func(t *testing.T, text []byte) {
		if a, err := ReadArchive(bytes.NewReader(text), int64(len(text))); err == nil {
			for name := range a.files {
				fixture.Equal(t, filepath.IsLocal(name), true, name)
			}
		}
	})
}

func TestARecoveryIsRefusedIfTheNodeWouldNotReadIt(t *testing.T) {
	r := newRig(t)
	r.installNode("8000", "", nil)
	fixture.Write(t, filepath.Join(r.Root, "etc/concordat/alice.json"),
		bytes.Replace(nodeConfig("8000"), []byte("node/ledger"), []byte("disk2/ledger"), 1))
	r.installNode("8000", "", map[string]string{chunkName: "stale"})
	fixture.Fails(t, fixture.Err(os.Stat(r.inNode(chunkName))), os.ErrNotExist)
	a := r.export(Manifest{Role: Node, Recovery: "one"},
		founding.Files{founding.NodeConfigFile: nodeConfig("8000")},
		map[string]string{chunkName: "restored", instruction: "recover"})
	fixture.Fails(t, fixture.Err(r.Install(a, BackupSettings{})), "sets ledger.directory")
	fixture.Equal(t, r.read(instruction), "none\n")
}

func TestAnInstallationLosesNoKeyOfTheFollower(t *testing.T) {
	r := newRig(t)
	key := filepath.Join(r.Root, "var/lib/concordat-follow/alice", founding.FollowerKeyFile)
	fixture.Check(t, os.MkdirAll(filepath.Dir(key), 0o700))
	fixture.Write(t, key, "the only copy")
	files := founding.Files{profile.FolderFile: []byte("{}")}
	for _, kept := range []string{key, key + formerKeySuffix, key + formerKeySuffix} {
		fixture.Must(r.Install(r.export(Manifest{Role: Follower}, files, nil), BackupSettings{}))(t)
		fixture.Equal(t, string(fixture.File(t, kept)), "the only copy")
		files[founding.FollowerKeyFile] = []byte("another")
	}
}
