package cmdutil

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/node/client/credential"
	"concordat/node/tools/recover/backup"
)

// StoreFlags are the settings of a backup's store, besides its name.
type StoreFlags struct {
	// Endpoint is the address of an object store. For Azure, OpenStore sets it.
	Endpoint string

	region, ca, keys, profile string
	virtualHosted             bool
	softDelete                *time.Duration // nil for the vendor's default
}

// AddStoreFlags declares the flags.
func (p *StoreFlags) AddStoreFlags(c *cobra.Command, env func(string) string) {
	f := c.Flags()
	f.StringVar(&p.Endpoint, "s3-endpoint",
		cmp.Or(env("AWS_ENDPOINT_URL_S3"), env("AWS_ENDPOINT_URL")),
		"address of the store, https://HOST:PORT; AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL is the default")
	f.StringVar(&p.region, "s3-region", cmp.Or(env("AWS_REGION"), env("AWS_DEFAULT_REGION")),
		"region of the bucket; AWS_REGION is the default")
	f.StringVar(&p.ca, "s3-ca", env("AWS_CA_BUNDLE"),
		"file of certificates to trust for the store instead of the system's; AWS_CA_BUNDLE is the default")
	f.BoolVar(&p.virtualHosted, "s3-virtual-hosted", false,
		"address the bucket as BUCKET.HOST, for stores that demand it")
	f.StringVar(&p.keys, "s3-keys", "",
		"file of the store's keys, as AWS's tools write it; AWS_SHARED_CREDENTIALS_FILE is the default")
	f.StringVar(&p.profile, "s3-profile", "", "which keys of that file; AWS_PROFILE is the default")
}

// AddSoftDeleteFlag is for the commands that report on the keyring.
func (p *StoreFlags) AddSoftDeleteFlag(c *cobra.Command) {
	c.Flags().Func("s3-soft-delete",
		"how long the bucket can restore a deleted version, as 720h or 0; erasures wait for that (default: 168h at Google, else 0)",
		func(text string) error {
			period, err := time.ParseDuration(text)
			if err != nil || period < 0 {
				return errors.New("want a duration, such as 168h or 0")
			}
			p.softDelete = &period
			return nil
		})
}

// OpenStore opens a backup's target. To read from a directory, it must exist.
func (p *StoreFlags) OpenStore(a *App, target string,
	forWriting bool) (backup.RangeStore, error) {
	if urlWithPassword.MatchString(target) {
		return nil, Usagef("the location of a backup takes no keys: write s3://BUCKET/PREFIX, and name the keys with --s3-keys")
	}
	if rest, ok := strings.CutPrefix(target, azureScheme); ok {
		return p.openContainer(a, rest)
	}
	rest, ok := strings.CutPrefix(target, "s3://")
	if !ok {
		if strings.Contains(target, "://") {
			return nil, Usagef("%q: want a directory, s3://BUCKET/PREFIX or az://CONTAINER/PREFIX", target)
		}
		if _, err := os.Stat(target); err != nil && !forWriting {
			return nil, fmt.Errorf("the backup: %w", err)
		}
		return backup.Dir(target), nil
	}
	bucket, prefix, _ := strings.Cut(rest, "/")
	if bucket == "" {
		return nil, Usagef("%q names no bucket: want s3://BUCKET/PREFIX", target)
	}
	if p.Endpoint == "" {
		return nil, Usagef("the address of the store is missing: name it with --s3-endpoint https://HOST:PORT")
	}
	o := backup.Options{
		Endpoint: p.Endpoint, Region: p.region, Bucket: bucket, Prefix: prefix,
		VirtualHosted: p.virtualHosted, SoftDelete: p.softDelete,
	}
	p.chooseKeys(&o, a.Env)
	if o.Keys.ID == "" && o.KeysFile == "" {
		return nil, Usagef("the store's keys are missing: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a file with --s3-keys")
	}
	if p.ca != "" {
		certs, leftOut, err := credential.Reader{}.ReadAuthorities(p.ca)
		if err != nil {
			return nil, fmt.Errorf("the certificates of the store's authority: %w", err)
		}
		if o.CA = certs; leftOut > 0 {
			a.Warn(fmt.Sprintf("%s: %d of its certificates cannot be read, and are not trusted: copy the file again, or remove them", p.ca, leftOut))
		}
	}
	return backup.Open(o)
}

const azureScheme = "az://"

// openContainer opens CONTAINER/PREFIX, and notes its account as the endpoint.
func (p *StoreFlags) openContainer(a *App, place string) (backup.RangeStore, error) {
	name, prefix, _ := strings.Cut(place, "/")
	if name == "" || strings.Contains(place, "?") { // which may begin a signature
		return nil, Usagef("want az://CONTAINER/PREFIX, with the account and its keys in the environment")
	}
	account := backup.AzureAccount{
		ConnectionString: a.Env("AZURE_STORAGE_CONNECTION_STRING"),
		Name:             a.Env("AZURE_STORAGE_ACCOUNT"), Key: a.Env("AZURE_STORAGE_KEY"),
		Signature: a.Env("AZURE_STORAGE_SAS_TOKEN"),
	}
	store, err := account.OpenContainer(name, prefix)
	if err != nil {
		return nil, UsageError(err)
	}
	p.Endpoint = store.Endpoint()
	return store, nil
}

// urlWithPassword matches an address of the form SCHEME://USER:PASSWORD@, which no error may
// repeat.
var urlWithPassword = regexp.MustCompile(`^\w+://[^/]*:.*@`)

// chooseKeys has the order of AWS's tools: what the command line names, then keys in the
// environment, then the file that the environment names.
func (p *StoreFlags) chooseKeys(o *backup.Options, env func(string) string) {
	o.KeysFile = cmp.Or(p.keys, env("AWS_SHARED_CREDENTIALS_FILE"))
	o.Profile = cmp.Or(p.profile, env("AWS_PROFILE"))
	if home := env("HOME"); o.KeysFile == "" && p.profile != "" && home != "" {
		o.KeysFile = filepath.Join(home, ".aws", "credentials")
	}
	if p.keys == "" && p.profile == "" {
		o.Keys = backup.Keys{
			ID: env("AWS_ACCESS_KEY_ID"), Secret: env("AWS_SECRET_ACCESS_KEY"),
			Token: env("AWS_SESSION_TOKEN"),
		}
	}
}

// OpenPlace opens a backup for the commands of a recovery, as backup.OpenPlace does.
func (p *StoreFlags) OpenPlace(ctx context.Context, a *App,
	name, scratch string) (*backup.Place, error) {
	store, err := p.OpenStore(a, name, false)
	if err != nil {
		return nil, err
	}
	place, err := backup.OpenPlace(ctx, store, scratch)
	if errors.Is(err, backup.ErrNoLedgerFiles) {
		return nil, Usagef("%s has no ledger files: name the place of `concordat backup run`, or a follower's folder", name)
	}
	return place, err
}

// WarnOfTail is for commands that read folders of ledger files. It warns of one that is in a backup
// which goes further.
func (a *App) WarnOfTail(dirs []string) {
	for _, dir := range dirs {
		if place := filepath.Dir(filepath.Clean(dir)); backup.HasTail(place) {
			a.Warn(dir + " lacks the newest transactions of its backup: to read all, name the ledger that `concordat backup restore` writes")
		}
	}
}
