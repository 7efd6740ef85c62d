// azureaccount.go connects to a storage account. No error repeats any text of its credentials.

package backup

import (
	"errors"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
)

// AzureAccount has the settings that Azure's own tools read from the environment.
type AzureAccount struct {
	// ConnectionString takes the place of the others.
	ConnectionString string
	// Name needs either Key, or Signature, which is a shared access signature.
	Name, Key, Signature string
}

var accountName = regexp.MustCompile(`^[a-z0-9]{3,24}$`)

func (a AzureAccount) connectionString() (string, error) {
	switch {
	case a.ConnectionString != "":
		return strings.TrimSpace(a.ConnectionString), nil
	case !accountName.MatchString(a.Name) || a.Key+a.Signature == "":
		return "", errors.New("the storage account is missing: set AZURE_STORAGE_CONNECTION_STRING, or AZURE_STORAGE_ACCOUNT with AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN")
	case a.Key != "":
		return "AccountName=" + a.Name + ";AccountKey=" + a.Key, nil
	}
	return "AccountName=" + a.Name + ";SharedAccessSignature=" + strings.TrimPrefix(a.Signature, "?"),
		nil
}

// OpenContainer makes a Store in a container. The container must exist. It sends nothing yet.
func (a AzureAccount) OpenContainer(name, prefix string) (*Container, error) {
	connection, err := a.connectionString()
	if err != nil {
		return nil, err
	}
	transport, err := newTransport(nil, DefaultIdleTimeout)
	if err != nil {
		return nil, err
	}
	client, err := container.NewClientFromConnectionString(connection, name,
		&container.ClientOptions{ClientOptions: azcore.ClientOptions{
			Transport: newDirectClient(transport),
			Retry: policy.RetryOptions{
				MaxRetries: maxAttempts - 1, RetryDelay: firstRetryDelay,
			},
		}})
	if err != nil {
		return nil, errors.New("the storage account's connection string or key is malformed: copy it again from the account's access keys")
	}
	if address, err := url.Parse(client.URL()); err != nil || !isProtected(address) {
		return nil, errors.New("the storage account's address must begin with https; http is for stores on this machine only")
	}
	return &Container{client: client, name: name, prefix: asFolder(prefix)}, nil
}

// firstRetryDelay doubles with each attempt.
const firstRetryDelay = 200 * time.Millisecond

// Endpoint returns the container's address without any signature.
func (s *Container) Endpoint() string {
	address, _, _ := strings.Cut(s.client.URL(), "?")
	return address
}
