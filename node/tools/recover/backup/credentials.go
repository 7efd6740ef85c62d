// credentials.go finds the credentials for a bucket. No error repeats any text of their file.

package backup

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"concordat/ledger/base/textfile"
)

// maxKeysFile bounds a file of credentials.
const maxKeysFile = 1 << 20

func (o Options) loadCredentials() (*credentials.Credentials, error) {
	if o.Keys.ID != "" || o.KeysFile == "" {
		return o.Keys.staticCredentials()
	}
	cred, err := fileCredentials(o.KeysFile, cmp.Or(o.Profile, "default"))
	if err != nil {
		return nil, fmt.Errorf("the file of the store's credentials: %w", err)
	}
	return cred, nil
}

func (k Keys) staticCredentials() (*credentials.Credentials, error) {
	if k.ID == "" || k.Secret == "" {
		return nil, errors.New("the store's keys are incomplete: set both aws_access_key_id and aws_secret_access_key, or their variables in capitals")
	}
	return credentials.NewStaticV4(k.ID, k.Secret, k.Token), nil
}

func fileCredentials(name, profile string) (*credentials.Credentials, error) {
	text, err := textfile.ReadBounded(name, maxKeysFile)
	if err != nil {
		return nil, err
	}
	if text, err = textfile.Decode(text); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	section, err := findProfile(text, profile)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	value := func(key string) string { return section.Key(key).String() }
	k := Keys{
		value("aws_access_key_id"), value("aws_secret_access_key"), value("aws_session_token"),
	}
	if k.ID+k.Secret == "" && value("credential_process")+value("sso_role_name") != "" {
		return credentials.NewFileAWSCredentials(name, profile), nil // it renews such keys
	}
	return k.staticCredentials()
}

func findProfile(text []byte, profile string) (*ini.Section, error) {
	file, err := ini.Load(text)
	if bad, ok := errors.AsType[ini.ErrDelimiterNotFound](err); ok {
		return nil, fmt.Errorf("%s: want NAME = VALUE",
			textfile.Position(text, bytes.Index(text, []byte(bad.Line))))
	}
	if err != nil { // it would quote the line
		return nil, errors.New("want a line [PROFILE], and lines NAME = VALUE after it")
	}
	for _, name := range []string{profile, "profile " + profile} {
		if section, err := file.GetSection(name); err == nil {
			return section, nil
		}
	}
	return nil, fmt.Errorf("it has no profile %q: name one with --s3-profile", profile)
}
