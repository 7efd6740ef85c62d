package sealed_test

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	random "math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"concordat/ledger/sealed"
	"concordat/tests/fixture"
)

// seal writes a content in parts of one size.
func seal(t testing.TB, keys io.Reader, content []byte, part int) ([]byte, sealed.Key) {
	t.Helper()
	var file bytes.Buffer
	w := fixture.Must(sealed.NewWriter(&file, keys, sha256.Sum256(content), int64(len(content))))(t)
	for p := range slices.Chunk(content, part) {
		fixture.Must(w.Write(p))(t)
	}
	return file.Bytes(), fixture.Must(w.Key())(t)
}

func open(file []byte, k sealed.Key) ([]byte, error) {
	r, err := sealed.NewReader(bytes.NewReader(file), k)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(r, 0, k.Size))
}

func countingReader() io.Reader {
	key := make([]byte, 32)
	for i := range key {
		key[i] = byte(i)
	}
	return bytes.NewReader(key)
}

func randomBytes(size int) []byte {
	b := make([]byte, size)
	_, _ = random.NewChaCha8([32]byte{}).Read(b) // it never fails
	return b
}

// The example of the specification and the name below were made from that page, with Python's
// package cryptography.
func TestVectors(t *testing.T) {
	file, key := seal(t, countingReader(), []byte("model"), 2)
	example := fmt.Sprintf("name  %s\nfile  %x\n", key.Name, file)
	if !strings.Contains(string(fixture.File(t, "../../docs/spec/sealed.md")), example) {
		t.Errorf("the specification does not have\n%s", example)
	}
	const want = "0b5fac9b6c8a68521e37b170ee15633cf1291a99fc36bc085558b4b726118cd4-2ea6861834fef1d0d0dec3b78b340d455d47baca9f9b588a87b520239e52160d.sealed"
	_, key = seal(t, countingReader(), bytes.Repeat([]byte("x"), 2*sealed.BlockSize+5), 300_000)
	if key.Name.String() != want {
		t.Errorf("three blocks have the name %s", key.Name)
	}
}

func TestEveryReadGivesTheContent(t *testing.T) {
	chance := random.New(random.NewPCG(1, 2))
	const block = sealed.BlockSize
	for _, size := range []int{1, 100, block - 1, block, block + 1, 3 * block, 3*block + 7} {
		content := randomBytes(size)
		file, key := seal(t, rand.Reader, content, 1+chance.IntN(2*block))
		fixture.Equal(t, int64(len(file)), sealed.FileSize(int64(size)), size,
			"bytes make a file of", len(file))
		fixture.Check(t, key.Name.Check(bytes.NewReader(file)))
		r := fixture.Must(sealed.NewReader(bytes.NewReader(file), key))(t)
		for range 30 {
			at, got := chance.IntN(size+1), make([]byte, chance.IntN(2*block)>>chance.IntN(20))
			want := content[at:min(size, at+len(got))]
			n, err := r.ReadAt(got, int64(at))
			if !bytes.Equal(got[:n], want) || errors.Is(err, io.EOF) != (n < len(got)) {
				t.Fatalf("%d of %d bytes at %d: %d, %v", len(got), size, at, n, err)
			}
		}
		if size == 100 {
			fixture.Check(t, iotest.TestReader(io.NewSectionReader(r, 0, int64(size)), content))
		}
	}
}

func TestDamageIsFound(t *testing.T) {
	const box = sealed.BlockSize + 16
	content := randomBytes(3 * sealed.BlockSize)
	file, key := seal(t, rand.Reader, content, sealed.BlockSize)
	again, _ := seal(t, rand.Reader, content, sealed.BlockSize)
	flipped := bytes.Clone(file)
	flipped[box+5] ^= 1
	for what, bad := range map[string][]byte{
		"a flipped bit": flipped, "the last block missing": file[:2*box],
		"a short end": file[:len(file)-1], "another upload": again, "nothing": nil,
		"swapped blocks": slices.Concat(file[box:2*box], file[:box], file[2*box:]),
	} {
		_, err := open(bad, key)
		fixture.Fails(t, err, sealed.ErrDamaged, what)
		fixture.Fails(t, key.Name.Check(bytes.NewReader(bad)), sealed.ErrDamaged, what)
	}
	shorter, other := key, key
	shorter.Size, other.Name.Content[0] = 2*sealed.BlockSize, ^key.Name.Content[0]
	for _, k := range []sealed.Key{shorter, other} {
		_, err := open(file, k)
		fixture.Fails(t, err, sealed.ErrDamaged, "another size or digest")
	}
}

func TestOnlyTheAnnouncedContentGetsAKey(t *testing.T) {
	for _, content := range []string{"", "mode", "modem", "models"} {
		digest := sha256.Sum256([]byte("model"))
		w := fixture.Must(sealed.NewWriter(io.Discard, rand.Reader, digest, 5))(t)
		_, _ = w.Write([]byte(content)) // Key has its error, too
		_, err := w.Key()
		fixture.Fails(t, err, sealed.ErrContent, content)
	}
}

// failsOnce counts writes, and fails the first.
type failsOnce struct{ writes int }

func (f *failsOnce) Write(p []byte) (int, error) {
	if f.writes++; f.writes == 1 {
		return len(p) / 2, io.ErrShortWrite
	}
	return len(p), nil
}

// A block that failed may be on the disk in part. Other bytes under its nonce would give both away.
func TestNothingIsSealedAfterAFailure(t *testing.T) {
	content, to := randomBytes(2*sealed.BlockSize), &failsOnce{}
	w := fixture.Must(sealed.NewWriter(to, rand.Reader, sha256.Sum256(content),
		2*sealed.BlockSize))(t)
	for p := range slices.Chunk(content, sealed.BlockSize) {
		_, err := w.Write(p)
		fixture.Fails(t, err, io.ErrShortWrite, "a write")
	}
	if _, err := w.Key(); err == nil || to.writes != 1 {
		t.Errorf("%d writes, %v", to.writes, err)
	}
}

// FuzzFiles: only the file that was sealed opens, and only the text of a name is one.
func FuzzFiles(f *testing.F) {
	good, key := seal(f, countingReader(), []byte("model"), 5)
	f.Add(good, key.Size, key.Name.String())
	f.Add([]byte{}, int64(-1), "../"+strings.ToUpper(key.Name.String()))
	f.Fuzz(func(t *testing.T, file []byte, size int64, name string) {
		if n, ok := sealed.ParseName(name); ok && (n.String() != name || len(name) != 136) {
			t.Errorf("%q is a name", name)
		}
		k := key
		k.Size = size
		got, err := open(file, k)
		if (err == nil) != (size == key.Size && bytes.HasPrefix(file, good)) ||
			err == nil && string(got) != "model" {
			t.Errorf("%q, %v", got, err)
		}
	})
}
