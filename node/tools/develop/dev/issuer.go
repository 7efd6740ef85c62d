package dev

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"concordat/ledger/keys"
	"concordat/node/tools/shared/localuser"
	"concordat/node/tools/shared/webui"
)

const (
	issuerKeyID         = "concordat-dev"
	tokenLifetime       = time.Hour
	issuerHeaderTimeout = 10 * time.Second
)

// TokenIssuer signs a bearer token for any subject that a program of its users asks for.
type TokenIssuer struct {
	Name    string           // the claim iss
	Key     *keys.PrivateKey // on P-256
	KeyID   string           // optional; it needs no escapes in JSON
	Origins []string         // of the web pages that may read tokens; "*" is any
	Users   localuser.Set
}

// KeySet returns the issuer's public key, as set_jwt_issuer takes it.
func (i *TokenIssuer) KeySet() (map[string]any, error) {
	point, err := i.Key.Public().Bytes() // 4, x, y
	if err != nil {
		return nil, err
	}
	encode := base64.RawURLEncoding.EncodeToString
	key := map[string]string{
		"kid": cmp.Or(i.KeyID, issuerKeyID), "kty": "EC", "crv": "P-256",
		"x": encode(point[1:33]), "y": encode(point[33:]),
	}
	return map[string]any{"keys": []any{key}}, nil
}

// Serve issues tokens at a port of the loopback until the context ends. It returns their URL.
func (i *TokenIssuer) Serve(ctx context.Context, port int) (string, error) {
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		return "", fmt.Errorf("the test issuer has no port: %w: name another with --test-issuer-port", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /token", i.handleToken)
	server := &http.Server{
		Handler: i.Users.Guard(webui.Guard(mux), nil), ConnContext: localuser.Identify,
		ReadHeaderTimeout: issuerHeaderTimeout,
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	go func() { _ = server.Serve(listener) }() // ends with the context
	return fmt.Sprintf("http://%s/token", listener.Addr()), nil
}

func (i *TokenIssuer) handleToken(w http.ResponseWriter, r *http.Request) {
	if origin := r.Header.Get("Origin"); origin != "" {
		if !slices.Contains(i.Origins, origin) && !slices.Contains(i.Origins, "*") {
			http.Error(w, "This page gets no tokens: name its origin with --cors.", http.StatusForbidden)
			return
		}
		w.Header().Set("Access-Control-Allow-Origin", origin)
	}
	token, err := i.signToken(r.URL.Query(), time.Now())
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/jwt")
	fmt.Fprint(w, token)
}

// signToken makes each parameter a claim: a text, a list if it is repeated, or a number for a time.
func (i *TokenIssuer) signToken(query url.Values, now time.Time) (string, error) {
	if query.Get("sub") == "" {
		return "", errors.New("the token has no subject: ask for /token?sub=alice")
	}
	claims := map[string]any{"iss": i.Name, "iat": now.Unix(), "exp": now.Add(tokenLifetime).Unix()}
	for name, values := range query {
		switch {
		case name == "exp" || name == "nbf" || name == "iat":
			claims[name] = json.Number(values[0])
		case len(values) == 1:
			claims[name] = values[0]
		default:
			claims[name] = values
		}
	}
	payload, err := json.Marshal(claims)
	if err != nil {
		return "", errors.New("exp, nbf and iat are numbers: give seconds since 1970")
	}
	return i.Sign(payload)
}

// Sign returns the token for claims in JSON.
func (i *TokenIssuer) Sign(payload []byte) (string, error) {
	header := `{"alg":"ES256","typ":"JWT","kid":"` + cmp.Or(i.KeyID, issuerKeyID) + `"}`
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(header)) + "." + encode(payload)
	digest := sha256.Sum256([]byte(signed))
	signature, err := i.Key.SignRaw(rand.Reader, digest[:])
	return signed + "." + encode(signature), err
}
