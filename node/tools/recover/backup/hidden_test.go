package backup

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/ledger/keyring"
	"concordat/tests/fixture"
)

// versionedMock answers as a vendor's store with versions does, by that vendor's documentation.
type versionedMock struct {
	vendor string // amazon, google or azure
	// isLocked refuses to delete a version, and deletesSoftly keeps a deleted one, as Azure does.
	isLocked, deletesSoftly bool

	mu       sync.Mutex
	versions []*mockVersion
	age      time.Duration // of all objects
}

type mockVersion struct {
	id, key, content    string
	isCurrent, isErased bool
	isSoftDeleted       bool
}

func (m *versionedMock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, key, _ := strings.Cut(r.URL.Path[1:], "/")
	query := r.URL.Query()
	id := query.Get(map[string]string{
		"amazon": "versionId", "google": "generation", "azure": "versionid",
	}[m.vendor])
	switch {
	case key == "":
		m.list(w, query.Get("prefix"), query.Has("versions") || query.Has("include"))
	case r.Method == http.MethodPut:
		content, _ := io.ReadAll(r.Body)
		m.put(key, string(content))
		w.WriteHeader(map[bool]int{true: 201, false: 200}[m.vendor == "azure"])
	case r.Method == http.MethodDelete && id != "" && m.isLocked:
		w.WriteHeader(http.StatusForbidden)
	case r.Method == http.MethodDelete:
		m.remove(key, id)
		w.WriteHeader(map[bool]int{true: 202, false: 204}[m.vendor == "azure"])
	default:
		m.get(w, key)
	}
}

func (m *versionedMock) put(key, content string) {
	m.remove(key, "")
	m.versions = append(m.versions, &mockVersion{
		id: strconv.Itoa(len(m.versions) + 1), key: key, content: content, isCurrent: true,
	})
}

// remove only hides the object, unless a version is named.
func (m *versionedMock) remove(key, id string) {
	for _, v := range m.versions {
		if v.key == key && (id == "" || id == v.id) {
			v.isCurrent = false
		}
		if v.key == key && id == v.id {
			v.isErased, v.isSoftDeleted = !m.deletesSoftly, m.deletesSoftly
		}
	}
}

func (m *versionedMock) get(w http.ResponseWriter, key string) {
	i := slices.IndexFunc(m.versions, func(v *mockVersion) bool {
		return v.key == key && v.isCurrent
	})
	if i < 0 {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	v := m.versions[i]
	w.Header().Set(map[string]string{
		"amazon": "X-Amz-Version-Id", "google": "X-Goog-Generation", "azure": "X-Ms-Version-Id",
	}[m.vendor], v.id)
	w.Header().Set("ETag", `"`+v.id+`"`)
	http.ServeContent(w, &http.Request{}, "", time.Now(), strings.NewReader(v.content))
}

func (m *versionedMock) list(w io.Writer, prefix string, withVersions bool) {
	frame := "<ListBucketResult>%s</ListBucketResult>"
	row := "<Contents><Key>%[1]s</Key><Size>%[2]d</Size><LastModified>%[4]s</LastModified></Contents>"
	switch {
	case m.vendor == "azure":
		frame = "<EnumerationResults><Blobs>%s</Blobs></EnumerationResults>"
		row = "<Blob><Name>%[1]s</Name><VersionId>%[3]s</VersionId><Deleted>%[5]t</Deleted><Properties>" +
			"<Content-Length>%[2]d</Content-Length><RemainingRetentionDays>6</RemainingRetentionDays></Properties></Blob>"
	case withVersions && m.vendor == "google":
		row = "<Version><Key>%[1]s</Key><Generation>%[3]s</Generation></Version>"
	case withVersions:
		frame = "<ListVersionsResult>%s</ListVersionsResult>"
		row = "<Version><Key>%[1]s</Key><VersionId>%[3]s</VersionId></Version>"
	}
	rows := ""
	for _, v := range m.versions {
		if strings.HasPrefix(v.key, prefix) && (v.isCurrent || withVersions && !v.isErased) {
			rows += fmt.Sprintf(row, v.key, len(v.content), v.id,
				time.Now().Add(-m.age).UTC().Format(time.RFC3339), v.isSoftDeleted)
		}
	}
	fmt.Fprintf(w, frame, rows)
}

func (m *versionedMock) open(t *testing.T, softDelete *time.Duration) Store {
	server := httptest.NewServer(m)
	t.Cleanup(server.Close)
	if m.vendor == "azure" {
		return fixture.Must(AzureAccount{
			ConnectionString: "AccountName=a;AccountKey=AAAA;BlobEndpoint=" + server.URL,
		}.OpenContainer("bucket", ""))(t)
	}
	return fixture.Must(Open(Options{
		Endpoint: server.URL, Region: "here", Bucket: "bucket", SoftDelete: softDelete,
		Keys: Keys{ID: "id", Secret: "secret"},
	}))(t)
}

func (m *versionedMock) canRestore(k testKeyring) bool {
	return slices.ContainsFunc(m.versions, func(v *mockVersion) bool {
		return v.key == keyringDir+"/"+k.name && !v.isErased
	})
}

// ring2 makes ring1 expire. A backup must report ring1 for as long as the store can restore it.
func TestABackupRetainsWhatItsStoreCanRestore(t *testing.T) {
	none := new(time.Duration)
	for name, c := range map[string]struct {
		mock       *versionedMock
		softDelete *time.Duration
		// isHidden: somebody has deleted ring1 before the run, without naming a version.
		isHidden bool
		keptBy   string // "" if nothing keeps it
	}{
		"amazon":                 {mock: &versionedMock{vendor: "amazon"}},
		"amazon, hidden":         {mock: &versionedMock{vendor: "amazon"}, isHidden: true},
		"amazon, hidden, locked": {&versionedMock{vendor: "amazon", isLocked: true}, nil, true, "lock"},
		"google, no soft delete": {mock: &versionedMock{vendor: "google"}, softDelete: none},
		"google, hidden":         {&versionedMock{vendor: "google"}, none, true, ""},
		"google, hidden, locked": {&versionedMock{vendor: "google", isLocked: true}, none, true, "lock"},
		"google by default":      {mock: &versionedMock{vendor: "google"}, keptBy: "--s3-soft-delete"},
		"azure":                  {mock: &versionedMock{vendor: "azure"}},
		"azure, hidden":          {mock: &versionedMock{vendor: "azure"}, isHidden: true},
		"azure, locked":          {&versionedMock{vendor: "azure", isLocked: true}, nil, false, "hold"},
		"azure, soft deletion":   {&versionedMock{vendor: "azure", deletesSoftly: true}, nil, false, "7 more days"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, k := range (keyrings{ring1, ring1, ring2}) {
				c.mock.put(keyringDir+"/"+k.name, string(k.content))
			}
			if c.isHidden {
				c.mock.remove(keyringDir+"/"+ring1.name, "")
			}
			copied := &KeyringCopy{Store: c.mock.open(t, c.softDelete)}
			u, _ := copied.Update(t.Context(), testRecord, 0)
			fixture.Equal(t, c.mock.canRestore(ring1), c.mock.isLocked || c.mock.deletesSoftly)
			fixture.Equal(t, c.mock.canRestore(ring2), true)
			fixture.Equal(t, slices.Contains(u.Retained, ring1.parsed()), c.keptBy != "")
			if c.keptBy != "" {
				fixture.Contains(t, u.Hidden[0].KeptBy, c.keptBy)
			}
		})
	}
}

func TestGooglesSoftDeletionEndsAfterItsPeriod(t *testing.T) {
	m := &versionedMock{vendor: "google"}
	for _, k := range (keyrings{ring1, ring2}) {
		m.put(keyringDir+"/"+k.name, string(k.content))
	}
	k := &KeyringCopy{Store: m.open(t, nil)}
	for _, step := range []struct {
		days int
		want []keyring.Name
	}{
		{0, []keyring.Name{ring2.parsed(), ring1.parsed()}},
		{6, []keyring.Name{ring2.parsed(), ring1.parsed()}},
		{8, []keyring.Name{ring2.parsed()}},
	} {
		m.mu.Lock()
		m.age = time.Duration(step.days) * 24 * time.Hour
		m.mu.Unlock()
		update := fixture.Must(k.Update(t.Context(), testRecord, 0))(t)
		fixture.SlicesEqual(t, update.Retained, step.want)
	}
}

// The deleted file may be the only one with the newest keys.
func TestAHiddenKeyringStaysIfItIsTheNewest(t *testing.T) {
	m := &versionedMock{vendor: "amazon"}
	for _, k := range (keyrings{ring2, ring3}) {
		m.put(keyringDir+"/"+k.name, string(k.content))
	}
	m.remove(keyringDir+"/"+ring3.name, "")
	fixture.Must((&KeyringCopy{Store: m.open(t, nil)}).Update(t.Context(), testRecord, 0))(t)
	fixture.Equal(t, m.canRestore(ring3), true)
}

func TestAzuresCredentialsStayOutOfErrorsAndPlainHTTP(t *testing.T) {
	secret := base64.StdEncoding.EncodeToString([]byte("a secret"))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
	}))
	defer server.Close()
	store := fixture.Must(AzureAccount{
		ConnectionString: "BlobEndpoint=" + server.URL + ";SharedAccessSignature=sig=" + secret,
	}.OpenContainer("bucket", ""))(t)
	for _, err := range []error{
		fixture.Err(store.List(t.Context(), "ledger")),
		store.wrapError("a", &url.Error{URL: secret, Err: io.ErrUnexpectedEOF}),
		fixture.Err(AzureAccount{ConnectionString: secret}.OpenContainer("bucket", "")),
		fixture.Err(AzureAccount{Name: "a;b", Key: secret}.OpenContainer("bucket", "")),
		fixture.Err(AzureAccount{
			ConnectionString: "BlobEndpoint=http://store.invalid;SharedAccessSignature=sig=" + secret,
		}.OpenContainer("bucket", "")),
	} {
		fixture.Equal(t, err != nil && !strings.Contains(err.Error(), secret[:8]), true, err)
	}
}

// ring3 is an hour old, so ring2 is the way back from a mistaken erasure.
func TestAHiddenKeyringStaysForItsGracePeriod(t *testing.T) {
	for _, vendor := range []string{"amazon", "google", "azure"} {
		for _, isHidden := range []bool{false, true} {
			m := &versionedMock{vendor: vendor}
			for _, k := range (keyrings{ring2, ring3}) {
				m.put(keyringDir+"/"+k.name, string(k.content))
			}
			if isHidden {
				m.remove(keyringDir+"/"+ring2.name, "")
			}
			k := &KeyringCopy{Store: m.open(t, nil)}
			fixture.Must(k.Update(t.Context(), testRecord, 0))(t)
			if !m.canRestore(ring2) {
				t.Errorf("%s, hidden %t: the run has destroyed a file that has not expired", vendor, isHidden)
			}
		}
	}
}

func TestARefusedListingOfVersionsCompletesNoErasure(t *testing.T) {
	for _, status := range []int{http.StatusForbidden, http.StatusTooManyRequests} {
		m := &versionedMock{vendor: "amazon"}
		for _, k := range (keyrings{ring1, ring2}) {
			m.put(keyringDir+"/"+k.name, string(k.content))
		}
		m.remove(keyringDir+"/"+ring1.name, "")
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("versions") {
				w.WriteHeader(status)
				return
			}
			m.ServeHTTP(w, r)
		}))
		defer server.Close()
		store := fixture.Must(Open(Options{
			Endpoint: server.URL, Region: "here", Bucket: "bucket",
			Keys: Keys{ID: "id", Secret: "secret"},
		}))(t)
		u, err := (&KeyringCopy{Store: store}).Update(t.Context(), testRecord, 0)
		if err == nil && m.canRestore(ring1) && !slices.Contains(u.Retained, ring1.parsed()) {
			t.Errorf("status %d: no error, and the report lacks a file that the bucket can restore", status)
		}
	}
}
