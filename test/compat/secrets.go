package main

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"time"
)

// secrets are the keys of an installation. The release generates those it has a command for.
type secrets struct {
	CallerKey     string `json:"key"`
	CallerKeyHash string `json:"key_sha256"`
	EventKey      string `json:"event_key"`
	CheckpointKey string `json:"checkpoint_key"`
	EventPublic   string `json:"event_public"`
	LogKey        string `json:"checkpoint_public"`

	personKey, personKeyHash    string
	keyset, callback            string
	certificate, certificateKey string
}

func newSecrets(ctx context.Context, release build) (s secrets, err error) {
	for _, kind := range []string{"new", "audit"} {
		out, err := release.run(ctx, nil, "keys", kind, "--json")
		if err != nil {
			return s, err
		}
		if err := json.Unmarshal([]byte(out), &s); err != nil {
			return s, err
		}
	}
	if s.keyset, err = release.run(ctx, nil, "keys", "encryption"); err != nil {
		return s, err
	}
	if s.personKey, s.personKeyHash, err = personKey(ctx, release); err != nil {
		return s, err
	}
	s.callback = "whsec_" + base64.StdEncoding.EncodeToString(randomBytes())
	s.certificate, s.certificateKey, err = selfSigned()
	return s, err
}

func personKey(ctx context.Context, release build) (key, hash string, err error) {
	out, err := release.run(ctx, nil, "keys", "new", "--person", "--json")
	if err != nil {
		return "", "", err
	}
	var printed map[string]string
	err = json.Unmarshal([]byte(out), &printed)
	return printed["key"], printed["key_sha256"], err
}

// env returns the secrets under the names that the release's example configuration uses.
func (s secrets) env() []string {
	return []string{
		"COUNTERSIGN_KEYSET=" + s.keyset, "COUNTERSIGN_EVENT_KEY=" + s.EventKey, "COUNTERSIGN_CHECKPOINT_KEY=" + s.CheckpointKey,
		"PAYROLL_KEY_SHA256=" + s.CallerKeyHash, "PAYROLL_CALLBACK_SECRET=" + s.callback,
		"CLIENT_CERTIFICATE=" + s.certificate, "CLIENT_KEY=" + s.certificateKey, "PRIVATE_CA=" + s.certificate,
		"SLACK_BOT_TOKEN=" + slackBotToken, "SLACK_SIGNING_SECRET=" + slackSigningSecret, "BILLING_TOKEN=" + upstreamToken,
	}
}

const (
	slackBotToken      = "xoxb-compat"
	slackSigningSecret = "compat-signing-secret"
	upstreamToken      = "Bearer compat-upstream-token"
)

func randomBytes() []byte {
	b := make([]byte, 32)
	rand.Read(b)
	return b
}

func selfSigned() (certificate, key string, err error) {
	private := ed25519.NewKeyFromSeed(randomBytes())
	template := &x509.Certificate{NotAfter: time.Now().AddDate(1, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		return "", "", err
	}
	pkcs8, err := x509.MarshalPKCS8PrivateKey(private)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8})), err
}
