//go:build integration

package backup

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/sas"

	"concordat/node/tools/recover/backup"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// azurite is Microsoft's emulator, with one account and one container.
type azurite struct {
	*container.Client
	endpoint, key string
}

func startAzurite(t *testing.T) *azurite {
	t.Helper()
	program := filepath.Join(fixture.Root(t), ".cache/azurite/node_modules/.bin/azurite-blob")
	if _, err := os.Stat(program); err != nil {
		fixture.Missing(t, "Azurite, which make needs installs")
	}
	a := &azurite{key: base64.StdEncoding.EncodeToString([]byte(storeSecret))}
	log := fixture.Must(os.Create(filepath.Join(t.TempDir(), "log")))(t)
	defer log.Close()
	server := exec.Command("sh", "-c", untilStdinEnds, "sh", program, "--inMemoryPersistence",
		"--blobHost", "127.0.0.1", "--blobPort", "0", "--disableTelemetry", "--skipApiVersionCheck")
	server.Env = append(os.Environ(), "AZURITE_ACCOUNTS="+storeID+":"+a.key)
	server.Dir, server.Stdout, server.Stderr = t.TempDir(), log, log
	life := fixture.Must(server.StdinPipe())(t)
	fixture.Check(t, server.Start())
	t.Cleanup(func() { _, _ = life.Close(), server.Wait() })
	service.RetryUntil(t, "Azurite listens", func() error {
		text := fixture.File(t, log.Name())
		if a.endpoint = string(serverAddress.Find(text)); a.endpoint == "" {
			return fmt.Errorf("its log has: %s", text)
		}
		return nil
	})
	a.Client = fixture.Must(container.NewClientFromConnectionString(
		a.connection("AccountKey="+a.key), bucketName, nil))(t)
	fixture.Must(a.Create(t.Context(), nil))(t)
	return a
}

func (a *azurite) connection(credentials string) string {
	return fmt.Sprintf("AccountName=%s;%s;BlobEndpoint=%s/%[1]s", storeID, credentials, a.endpoint)
}

func (a *azurite) target(name, credentials string) backupTarget {
	return backupTarget{
		name: "az://" + name,
		env:  []string{"AZURE_STORAGE_CONNECTION_STRING=" + a.connection(credentials)},
	}
}

func TestAServiceIsRecoveredFromAzure(t *testing.T) {
	a := startAzurite(t)
	withKey := a.target(bucketName+"/ledger", "AccountKey="+a.key)
	signed := fixture.Must(a.GetSASURL(sas.ContainerPermissions{
		Read: true, Write: true, List: true, Delete: true,
	}, time.Now().Add(time.Hour), nil))(t)
	_, signature, _ := strings.Cut(signed, "?")
	withSignature := a.target(bucketName+"/ledger", "SharedAccessSignature="+signature)

	s, n := foundService(t)
	from := []string{"--url", fixture.Must(n.URL())(t)}
	backUpUnderLoad(t, s, n, withKey, from...)
	backUpUnderLoad(t, s, n, withSignature, from...)
	a.target("absent", "AccountKey="+a.key).
		expectRefusal(t, 1, "no such container", "run", s.CertFile(), from...)
	a.target(bucketName, "AccountKey=AAAA").
		expectRefusal(t, 1, "refuses these credentials", "run", s.CertFile(), from...)

	// A node reads its archive through the gateway.
	gateway, stop := s.ServeBackup(withKey.env, withKey.name)
	defer stop()
	account := backup.AzureAccount{ConnectionString: a.connection("AccountKey=" + a.key)}
	store := fixture.Must(account.OpenContainer(bucketName, "ledger"))(t)
	first := fixture.Must(store.List(t.Context(), "ledger"))(t)[0]
	whole := fixture.Must(io.ReadAll(fixture.Must(store.Open(t.Context(), "ledger/"+first.Name))(t)))(t)
	request := fixture.Must(http.NewRequest(http.MethodGet, gateway+"/ledger/"+first.Name, nil))(t)
	request.Header.Set("Range", "bytes=8-39")
	response := fixture.Must(http.DefaultClient.Do(request))(t)
	defer response.Body.Close()
	fixture.SlicesEqual(t, fixture.Must(io.ReadAll(response.Body))(t), whole[8:40])

	s.KillAll()
	restoreAndRecover(t, s, withSignature)
}

func TestAContainerKeepsTheRulesOfAStore(t *testing.T) {
	a, ctx := startAzurite(t), t.Context()
	open := func() *backup.Container {
		account := backup.AzureAccount{ConnectionString: a.connection("AccountKey=" + a.key)}
		return fixture.Must(account.OpenContainer(bucketName, "x"))(t)
	}
	first, second := open(), open()
	one, other := fixture.Save(t, "one", []byte("1")), fixture.Save(t, "other", []byte("2"))
	fixture.Check(t, first.Put(ctx, "ledger/a", one))
	fixture.Check(t, first.Put(ctx, "ledger/a", one), "the same content")
	fixture.Fails(t, first.Put(ctx, "ledger/a", other), backup.ErrRefused)
	fixture.Check(t, first.Overwrite(ctx, "ledger/a", other))

	for range 2 { // without a manifest, and with one
		fixture.Must(first.Claim(ctx))(t)
		fixture.Must(second.Claim(ctx))(t)
		fixture.Check(t, first.Replace(ctx, "backup.json", []byte("a")))
		fixture.Check(t, first.Replace(ctx, "backup.json", []byte("b")))
		fixture.Fails(t, second.Replace(ctx, "backup.json", []byte("c")), backup.ErrBusy)
	}

	const name = "keyring/keyring_00000000000000000000000000000000_1_1_1_1"
	fixture.Check(t, first.Replace(ctx, name, []byte("keys")))
	fixture.Must(a.NewBlobClient("x/"+name).CreateSnapshot(ctx, nil))(t)
	for range 2 {
		fixture.Check(t, first.Remove(ctx, name))
	}
	fixture.Fails(t, fixture.Err(first.Open(ctx, name)), backup.ErrNotFound)
	fixture.Equal(t, len(fixture.Must(backup.ListHiddenKeyrings(ctx, first))(t)), 0)
}
