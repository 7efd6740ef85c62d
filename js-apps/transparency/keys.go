package transparency

import (
	"crypto/ecdsa"
	"encoding/base64"
	"net/http"

	"concordat/ledger/scitt"
	"concordat/node/app"
)

// Each recovery gives the service a new key, and receipts keep the key of their time. So these
// routes have every key that the service ever had.

func getKeySet(c *app.Ctx) error {
	keys, err := c.ServiceKeys()
	if err != nil {
		return err
	}
	list := make([]*ecdsa.PublicKey, len(keys))
	for i, k := range keys {
		list[i] = k.Key
	}
	set, err := scitt.EncodeKeySet(list)
	if err != nil {
		return err
	}
	return c.Respond(http.StatusOK, typeCBOR, set)
}

// getKey takes a kid as the text that it is, or in base64url as SCRAPI has it.
func getKey(c *app.Ctx) error {
	keys, err := c.ServiceKeys()
	if err != nil {
		return err
	}
	kid := c.Param("kid")
	for _, k := range keys {
		if kid != k.ID && kid != base64URL([]byte(k.ID)) {
			continue
		}
		key, err := scitt.EncodeKey(k.Key)
		if err != nil {
			return err
		}
		return c.Respond(http.StatusOK, typeCBOR, key)
	}
	return app.Errorf(http.StatusNotFound, codeNoKey, "This service never had a key with that kid.")
}

func getJWKS(c *app.Ctx) error {
	keys, err := c.ServiceKeys()
	if err != nil {
		return err
	}
	list := make([]map[string]string, len(keys))
	for i, k := range keys {
		point, err := k.Key.Bytes()
		if err != nil {
			return err
		}
		coordinates := point[1:] // after the byte that says "uncompressed"
		list[i] = map[string]string{
			"kty": "EC", "kid": k.ID, "crv": k.Key.Params().Name,
			"x": base64URL(coordinates[:len(coordinates)/2]),
			"y": base64URL(coordinates[len(coordinates)/2:]),
		}
	}
	return c.JSON(map[string]any{"keys": list})
}

func base64URL(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

// getIssuer tells verifiers where the keys are. They take the issuer of a receipt for a host.
func getIssuer(c *app.Ctx) error {
	issuer, _ := c.COSESignatures()
	return c.Respond(http.StatusOK, typeCBOR, scitt.EncodeTexts(map[string]string{
		"issuer": issuer, "jwks_uri": "https://" + issuer + "/jwks",
	}))
}
