package sandbox

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"

	"concordat/ledger/base/textfile"
	"concordat/node/client"
)

// SetModel votes a version of a model in, and uploads its file as the first member. terms are the
// other arguments of set_model. A version whose file the nodes refuse is voted out again.
func (s *Sandbox) SetModel(ctx context.Context, name string, file []byte,
	terms map[string]any) (digest string, err error) {
	via, err := s.FirstLiveNode()
	if err != nil {
		return "", err
	}
	c, err := s.firstMemberClient(via)
	if err != nil {
		return "", err
	}
	defer c.Close()
	digest = fmt.Sprintf("%x", sha256.Sum256(file))
	args := map[string]any{"name": name, "digest": digest, "size": len(file)}
	maps.Copy(args, terms)
	if err := s.PassProposal(ctx, via, Action{"set_model", args}); err != nil {
		return "", err
	}
	err = c.UploadModel(ctx, name, digest, bytes.NewReader(file), int64(len(file)))
	if errors.Is(err, client.ErrModelRefused) {
		err = errors.Join(err, s.RemoveModel(ctx, name, digest))
	}
	return digest, err
}

// RemoveModel votes a version of a model out.
func (s *Sandbox) RemoveModel(ctx context.Context, name, digest string) error {
	via, err := s.FirstLiveNode()
	if err != nil {
		return err
	}
	return s.PassProposal(ctx, via, Action{
		"remove_model", map[string]any{"name": name, "digest": digest},
	})
}

// Models lists the versions of all models.
func (s *Sandbox) Models(ctx context.Context) ([]client.Model, error) {
	c, err := s.ClientAt(s.nodes[0])
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Models(ctx)
}

// MemberIDs returns the ids of the members.
func (s *Sandbox) MemberIDs() (ids []string) {
	for _, m := range s.members {
		ids = append(ids, m.ID)
	}
	return ids
}

// firstMemberClient returns a client of a node that shows the first member's certificate.
func (s *Sandbox) firstMemberClient(n *Node) (*client.Client, error) {
	cert, noCert := textfile.ReadBounded(s.commonPath("member0_cert.pem"), textfile.MaxTextSize)
	key, noKey := textfile.ReadBounded(s.commonPath("member0_privk.pem"), textfile.MaxTextSize)
	if err := errors.Join(noCert, noKey); err != nil {
		return nil, err
	}
	identity, err := client.Identity(cert, key)
	if err != nil {
		return nil, err
	}
	return client.New(client.Options{URL: n.URL, ServiceCert: s.serviceCert, Identity: identity})
}
