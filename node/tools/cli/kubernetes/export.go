// Package kubernetes is `concordat kubernetes`, which gives an organisation's node, follower and
// backup to the Helm chart. It reads flags and prints results; node/tools/operate/pods does the
// work.
package kubernetes

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
	"concordat/node/attest/platform"
	"concordat/node/host/config"
	"concordat/node/host/docref"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/pods"
	"concordat/node/tools/operate/supervise"
)

type app struct{ *cmdutil.App }

// Command returns `concordat kubernetes` with all its commands.
func Command(base *cmdutil.App) *cobra.Command {
	a := app{base}
	return cmdutil.Group(cobra.Command{
		Use: "kubernetes", Short: "Run your organisation's node, follower and backup in a cluster",
		Long:    "For the steps, see " + docref.Cite("KUBERNETES.md") + ".",
		Example: "  concordat kubernetes export --namespace ledger --follower-address 127.0.0.1:8600",
	}, a.exportCmd(), a.prepareCmd())
}

// The files that an export writes.
const (
	secretFile  = founding.ExportDir + "/secret.yaml"
	valuesFile  = founding.ExportDir + "/values.yaml"
	releaseFile = founding.ExportDir + "/release.json"
)

// siteFile is the manual's name for the values that an organisation writes itself.
const siteFile = "site.yaml"

type exportFlags struct {
	release           pods.Release
	addNames, recover bool
	hasNoLink         bool
	followerAddress   cmdutil.LinkAddress
}

func (a app) exportCmd() *cobra.Command {
	var f exportFlags
	c := &cobra.Command{
		Use:   "export",
		Short: "Write the Secret and the chart's values from your organisation's folder",
		Long: "Run it in the folder of `init service` or `join`. It writes kubernetes/secret.yaml and kubernetes/values.yaml. The\n" +
			"Secret has the keys of your operator and your follower, and neither your voting key nor your recovery key.\n\n" +
			"It moves node/ into kubernetes/, and from then on `up` and `follow` refuse to run here. You vote for the opening with\n" +
			"`concordat join INVITATION --wait`, which also tells the founder's pod, once, to found the service.\n\n" +
			"Repeat it after the opening, and whenever `concordat status` says so. It remembers the release's names.",
		Example: "  concordat kubernetes export --namespace ledger --follower-address 127.0.0.1:8600\n  concordat kubernetes export --recover",
		Args:    cmdutil.ExactArgs(0, "no arguments"),
		RunE:    func(c *cobra.Command, _ []string) error { return a.runExport(c.Context(), &f) },
	}
	flags := c.Flags()
	flags.StringVarP(&f.release.Namespace, "namespace", "n", "", "of the release")
	flags.StringVar(&f.release.Name, "release", "", "name of the Helm release, and so of its Secret and Service (default: ledger)")
	flags.StringVar(&f.release.Domain, "cluster-domain", "", "of the names of Services (default: cluster.local)")
	flags.BoolVar(&f.addNames, "add-names", false,
		"give the node's certificate the Service's names although the service is open; a node that has a seat then needs a vote")
	flags.BoolVar(&f.recover, "recover", false,
		"have the node's next pod recover the service from the scheduled backup, once")
	flags.Var(&f.followerAddress, "follower-address",
		"HOST:PORT at which your commands reach the follower's pod, such as 127.0.0.1:8600 with kubectl port-forward")
	flags.BoolVar(&f.hasNoLink, "no-follower-address", false,
		"let your commands not reach the follower, so that they check no recovery against it")
	return c
}

// loadRelease completes the flags by the last export, and by the defaults.
func (f *exportFlags) loadRelease() (pods.Release, error) {
	last := pods.Release{Name: "ledger", Domain: "cluster.local"}
	text, err := textfile.ReadJSON(releaseFile, textfile.MaxTextSize)
	if err == nil {
		err = json.Unmarshal(text, &last)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return last, fmt.Errorf("%s: %w: remove it, and give --namespace again", releaseFile, err)
	}
	r := pods.Release{
		Name: cmp.Or(f.release.Name, last.Name), Domain: cmp.Or(f.release.Domain, last.Domain),
		Namespace: cmp.Or(f.release.Namespace, last.Namespace),
	}
	if err := r.Validate(); err != nil {
		return r, cmdutil.UsageError(err)
	}
	return r, nil
}

func (a app) runExport(ctx context.Context, f *exportFlags) error {
	release, err := f.loadRelease()
	if err != nil {
		return err
	}
	folder, err := founding.OpenFolder(".", a.ProfileStore())
	if err != nil {
		return err
	}
	c, err := f.checkFolder(folder)
	if err != nil {
		return err
	}
	at, err := a.placeInPod(f, folder, release)
	if err != nil {
		return err
	}
	if err := folder.Export(at); err != nil {
		return err
	}
	urls := cmdutil.LearnURLs(ctx, a.Err, folder.Profile)
	keys, err := folder.FollowerKeys()
	if err != nil {
		return err
	}
	secret, err := a.renderSecret(f, folder, release, keys, urls)
	if err != nil {
		return err
	}
	remembered, _ := json.MarshalIndent(release, "", "  ") // texts always encode
	values := release.RenderValues(folder.Card.Name, founding.DigestKeys(folder.Card, keys),
		platform.Kind(c.Attestation.Platform), at)
	for name, content := range map[string][]byte{
		secretFile: secret, valuesFile: values, releaseFile: remembered,
	} {
		if err := atomicfile.Write(name, bytes.NewReader(content),
			atomicfile.Options{Mode: 0o600, DirSyncOptional: true}); err != nil {
			return err
		}
	}
	if err := folder.RecordExport(urls, folder.FetchRunningNode(ctx)); err != nil {
		return err
	}
	for _, dir := range folder.ListKeyringCopies() {
		a.Warn("no later erasure reaches " + dir + ": delete it once the pods run")
	}
	return a.Print(map[string]string{"secret": secretFile, "values": valuesFile},
		func(w io.Writer) { f.writeNext(w, folder, release) })
}

// checkFolder returns the configuration of a node that can move into a pod now.
func (f *exportFlags) checkFolder(folder *founding.Folder) (*config.Node, error) {
	if !folder.HasNode() || len(folder.Profile.URLs) == 0 {
		return nil, cmdutil.Usagef("this folder has no node: run `concordat init service` or `concordat join` first, with --address")
	}
	if founding.HasUnits(".") {
		return nil, cmdutil.UsageError(founding.CheckRunsHere("."))
	}
	if f.recover && !folder.IsComplete() {
		return nil, cmdutil.Usagef("this folder has not seen its service open, and only an open one can be recovered: leave --recover out")
	}
	c, _, err := folder.ReadNodeConfig()
	if err != nil {
		return nil, err
	}
	inPods := []platform.Kind{platform.Virtual, platform.SGX, platform.SNP}
	if !slices.Contains(inPods, platform.Kind(c.Attestation.Platform)) {
		return nil, cmdutil.Usagef("a pod runs a node whose attestation.platform is Virtual, SGX or SNP: for this one see `concordat image disk`")
	}
	if f.followerAddress == "" && !f.hasNoLink && !memdir.IsRemote(folder.FollowerDir()) &&
		!founding.IsExported(".") {
		return nil, cmdutil.Usagef("say where this machine will reach your follower, against which your commands check a recovery: --follower-address 127.0.0.1:8600 with kubectl port-forward; or --no-follower-address to check none")
	}
	if supervise.IsRunning(".", c) || follow.IsRunning(folder.Profile.Memory) {
		return nil, cmdutil.Refused(errors.New("the node or the follower of this folder runs, and a member must have only one of each: stop them first"))
	}
	return c, nil
}

// placeInPod returns the node's binds and names in a pod. Members have seen those of a node that
// has a seat, so it keeps that seat only with the same.
func (a app) placeInPod(f *exportFlags, folder *founding.Folder,
	r pods.Release) (founding.Addresses, error) {
	was, err := folder.NodeAddresses()
	if err != nil {
		return founding.Addresses{}, err
	}
	at, err := was.InPod()
	if err != nil {
		return at, err
	}
	if f.addNames || !folder.IsComplete() {
		at = at.WithNames(append(at.OtherNames(), r.ServiceNames()...))
	} else if !at.HasNames(r.ServiceNames()) {
		a.Warn("the node's certificate lacks the names of the Service " + r.Name + ", so callers must use its published address: --add-names adds them")
	}
	if at != *was && folder.IsComplete() {
		a.Warn("the node gets other names or listens at other addresses: if it has a seat, its pod stays Pending until members accept the proposal of `concordat node replace`")
	}
	return at, nil
}

func (a app) renderSecret(f *exportFlags, folder *founding.Folder, r pods.Release,
	keys founding.Files, urls []string) ([]byte, error) {
	link, errLink := memdir.SetUpLink(folder.FollowerDir(), string(f.followerAddress))
	node, errNode := folder.NodePart(urls)
	follower, errPublic := folder.PublicPart(urls, founding.FollowerDir)
	if err := cmp.Or(errLink, errNode, errPublic); err != nil {
		return nil, err
	}
	if len(keys) == 0 {
		a.Warn("your follower has no key of its own here, so its pod approves no recovery: run `concordat gov follower-key`, and export again")
	}
	maps.Copy(follower, keys)
	if link != nil {
		follower[pods.LinkFile] = link.Marshal()
	}
	if f.recover {
		public, err := folder.PublicPart(urls, founding.AuditDir)
		if err != nil {
			return nil, err
		}
		pods.RequestRecovery(node, public, time.Now())
	}
	return r.RenderSecret(node, follower)
}

func (f *exportFlags) writeNext(w io.Writer, folder *founding.Folder, r pods.Release) {
	fmt.Fprintf(w, "wrote %s and %s; no node and no follower runs in this folder any more\n\n"+
		"next:\n  kubectl apply -f %[1]s\n", secretFile, valuesFile)
	if f.recover {
		fmt.Fprintf(w, "  kubectl -n %s delete pod %s-0\nand then each member:\n"+
			"  concordat recover approve BACKUP\n", r.Namespace, r.Name)
		return
	}
	line := fmt.Sprintf("helm upgrade --install %s CHART -n %s --reset-then-reuse-values -f %s",
		r.Name, r.Namespace, valuesFile)
	if _, err := os.Stat(siteFile); err == nil {
		fmt.Fprintf(w, "  %s -f %s\n", line, siteFile)
	} else {
		fmt.Fprintf(w, "  %s  # the first time, add -f FILE with your own values\n", line)
	}
	if !folder.IsComplete() {
		fmt.Fprint(w, "  concordat join accepted.json --wait  # votes for the opening\n"+
			"after the opening, repeat this command and the first line, so that a pod finds the service after the loss of its volume\n")
	}
}
