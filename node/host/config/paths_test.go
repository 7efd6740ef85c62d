package config

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// azureFiles may be anywhere: Azure puts them there, and the node verifies their content.
var azureFiles = []string{
	"attestation.snp_security_policy_file", "attestation.snp_uvm_endorsements_file",
	"attestation.snp_endorsements_file",
}

// otherTexts are the last parts of the keys whose text names no file.
var otherTexts = []string{
	"accepted_endpoints", "address", "addresses", "allowed_origins", "archive_url", "bind_address",
	"host_level", "name",
	"intel_tcb_statuses", "interface", "issuer", "enabled_operator_features", "pccs_url",
	"published_address", "reconfiguration_type", "service_subject_name", "subject",
	"snp_minimum_tcb_versions", "subject_alt_names", "subject_name", "target_rpc_address", "url",
}

// eachText calls visit for each key with an effect whose value is free text, or a list or map of
// such. set gives that key one value, in the configuration that it gets.
func eachText(of reflect.Type, key string, set func(*Node, func(reflect.Value)),
	visit func(key string, set func(*Node, string))) {
	below := func(step func(reflect.Value, func(reflect.Value))) func(*Node, func(reflect.Value)) {
		return func(n *Node, fill func(reflect.Value)) {
			set(n, func(v reflect.Value) { step(v, fill) })
		}
	}
	switch of.Kind() {
	case reflect.String:
		visit(key, func(n *Node, text string) {
			set(n, func(v reflect.Value) { v.SetString(text) })
		})
	case reflect.Pointer, reflect.Slice, reflect.Map:
		eachText(of.Elem(), key, below(fillElement), visit)
	case reflect.Struct:
		for field := range of.Fields() {
			t := parseTag(field.Tag.Get("key"))
			if t.name == "" || t.name[0] == '-' || t.idle || t.oneOf != nil {
				continue
			}
			step := func(v reflect.Value, fill func(reflect.Value)) {
				fill(v.FieldByIndex(field.Index))
			}
			eachText(field.Type, joinKey(key, t.name), below(step), visit)
		}
	}
}

// fillElement gives a pointer, a slice or a map one element.
func fillElement(v reflect.Value, fill func(reflect.Value)) {
	element := reflect.New(v.Type().Elem())
	fill(element.Elem())
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(element)
	case reflect.Slice:
		v.Set(reflect.Append(v, element.Elem()))
	default:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("name"), element.Elem())
	}
}

func startConfig() *Node {
	n := Default()
	n.Command.Type = "Start"
	return &n
}

// A new key with text fails here until it has the option "path", or is listed in otherTexts.
func TestEveryKeyThatNamesAFileIsConfined(t *testing.T) {
	folder, confined := Folder(t.TempDir()), 0
	whole := func(n *Node, fill func(reflect.Value)) { fill(reflect.ValueOf(n).Elem()) }
	eachText(reflect.TypeFor[Node](), "", whole, func(key string, set func(*Node, string)) {
		n := startConfig()
		set(n, "../elsewhere")
		err := folder.Confine(n)
		last := key[strings.LastIndex(key, ".")+1:]
		if slices.Contains(azureFiles, key) || slices.Contains(otherTexts, last) {
			fixture.NoError(t, err, key)
			return
		}
		outside, ok := errors.AsType[*OutsideError](err)
		if !ok || strings.ReplaceAll(outside.Key, "[0]", "") != key {
			t.Errorf(`%s: %v: give the key the option "path", or list it in otherTexts`, key, err)
		}
		confined++
	})
	if confined < 25 {
		t.Errorf("only %d keys were tried", confined)
	}
}

// linkedFolder returns a node's folder with links, and the folder above it.
func linkedFolder(t *testing.T) (folder, above string) {
	above = fixture.Tree(t, t.TempDir(), map[string]string{
		"secret.json": "{}", "other/x": "", "node2/x": "", "node/config/..data/data.json": "{}",
		"node/archive/old/ledger_1": "",
	})
	for link, target := range map[string]string{
		"node/config/data.json": "..data/data.json", // as Kubernetes mounts a ConfigMap
		"node/out.json":         "../secret.json", "node/out": "../other",
		"node/dangling": "../nothing", "node/loop": "loop", "alias": "node",
		"node/archive/old/ledger_2": filepath.Join(above, "secret.json"),
	} {
		fixture.Check(t, os.Symlink(target, filepath.Join(above, link)))
	}
	return filepath.Join(above, "node"), above
}

func TestPathsStayInTheFolder(t *testing.T) {
	folder, above := linkedFolder(t)
	const out, unusable = "leads out of the node's folder", "name a path that this node can follow"
	for name, want := range map[string]string{
		"new": "", "new/deeper/file": "", "config": "", "config/data.json": "", "a/../b": "",
		folder + "/config/data.json": "", folder + "/new/": "", above + "/alias/config": "",

		"../secret.json": out, "a/../../secret.json": out, above + "/secret.json": out,
		above + "/node2/x": out, "out.json": out, "out": out, "out/new/file": out,
		folder + "/out/../secret.json": out, "archive": "archive/old/ledger_2 " + out,
		"dangling": unusable, "dangling/file": unusable, "loop": unusable,
	} {
		for _, start := range []string{folder, above + "/alias"} {
			n := startConfig()
			n.Snapshots.ReadOnly = name
			fixture.FailsOrNoError(t, Folder(start).Confine(n), want, name, "from", start)
		}
	}
}

func TestTheDefaultFolderOfModelsIsConfined(t *testing.T) {
	folder, n := Folder(t.TempDir()), startConfig()
	n.Ledger.Directory = "."
	fixture.Fails(t, folder.Confine(n), "models.directory: ../models leads out")
	n.Models.Directory = "models"
	fixture.Check(t, folder.Confine(n))
}

// Configurations of 0.4.0 lack keyring.directory, and a measured node must still start with them.
func TestTheDefaultFolderOfTheKeyringStaysInTheFolder(t *testing.T) {
	folder, above := linkedFolder(t)
	for ledger, want := range map[string]string{
		"ledger": "keyring", "data/ledger": "data/keyring", folder + "/ledger": folder + "/keyring",
		".": "keyring", "config/..": "keyring", folder: "keyring", above + "/alias": "keyring",
	} {
		n := startConfig()
		n.Ledger.Directory = ledger
		fixture.Equal(t, Folder(folder).KeyringDir(n), want, ledger)
	}
}

// Operators change only command.type when a founder joins again.
func TestAJoiningNodeIgnoresTheFilesOfTheStart(t *testing.T) {
	n := startConfig()
	n.Command.Type, n.Command.Start.Constitution = "Join", []string{"../constitution.js"}
	fixture.Check(t, Folder(t.TempDir()).Confine(n))
}

func TestEveryKeyThatNamesAFileLosesTheFolder(t *testing.T) {
	whole := func(n *Node, fill func(reflect.Value)) { fill(reflect.ValueOf(n).Elem()) }
	eachText(reflect.TypeFor[Node](), "", whole, func(key string, set func(*Node, string)) {
		got, want := startConfig(), startConfig()
		set(got, "node/file")
		last := key[strings.LastIndex(key, ".")+1:]
		if slices.Contains(azureFiles, key) || slices.Contains(otherTexts, last) {
			set(want, "node/file")
		} else {
			set(want, "file")
		}
		got.TrimFolder("node")
		fixture.Equal(t, reflect.DeepEqual(got, want), true, key)
	})
}

// No path gets out of the folder by losing its start, and none that led out is let in.
func TestTrimmedPathsAreConfined(t *testing.T) {
	for _, c := range []struct{ name, want, refusal string }{
		{"./node/a/b", "a/b", ""},
		{"node/node/a", "node/a", ""},
		{"node//etc/a", "etc/a", ""},
		{"nodes/a", "nodes/a", ""},
		{"a/node/b", "a/node/b", ""},
		{"node/../../a", "node/../../a", "leads out"},
		{"../node/a", "../node/a", "leads out"},
		{"/node/a", "/node/a", "leads out"},
	} {
		n := startConfig()
		n.Snapshots.Directory = c.name
		n.TrimFolder("node")
		fixture.Equal(t, n.Snapshots.Directory, c.want)
		fixture.FailsOrNoError(t, Folder(t.TempDir()).Confine(n), c.refusal, c.name)
	}
}
