package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

// completeConfig uses every config key of the release. A test of the release makes sure of that.
const completeConfig = "policy/testdata/complete.yaml"

var (
	logKeyLine    = regexp.MustCompile(`(?m)^  log_key: .*$`)
	eventKeysLine = regexp.MustCompile(`(?m)^  event_keys: .*$`)
)

// checkConfig has both builds load the release's complete example with `serve --check`.
func checkConfig(ctx context.Context, b *builds) ([]string, error) {
	if err := b.compile(ctx); err != nil {
		return nil, err
	}
	s, err := newSecrets(ctx, b.released)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(filepath.Join(b.released.tree, completeConfig))
	if err != nil {
		return nil, err
	}
	// The example's public keys are made up, and --check compares them with the private ones.
	text = logKeyLine.ReplaceAllLiteral(text, []byte("  log_key: "+s.LogKey))
	text = eventKeysLine.ReplaceAllLiteral(text, []byte("  event_keys: ["+s.EventPublic+"]"))
	// It also uses one secret for every kind of upstream auth, and --check parses these two.
	text = bytes.ReplaceAll(text, []byte("{key: env:UPSTREAM_SECRET"), []byte("{key: env:SERVICE_ACCOUNT"))
	text = bytes.ReplaceAll(text, []byte("private_key: env:UPSTREAM_SECRET"), []byte("private_key: env:RSA_KEY"))
	dir, err := b.prepare(ctx, "config")
	if err != nil {
		return nil, err
	}
	// The example refers to files next to it.
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(b.released.tree, filepath.Dir(completeConfig)))); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "complete.yaml")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		return nil, err
	}
	env, err := placeholderSecrets()
	if err != nil {
		return nil, err
	}
	env = append(env, s.env()...)
	if _, err := b.released.run(ctx, env, "serve", "--check", "--config", path); err != nil {
		return nil, fmt.Errorf("the release does not load its own example: %w", err)
	}
	if _, err := b.current.run(ctx, env, "serve", "--check", "--config", path); err != nil {
		return []string{"a config that the release loads is rejected: " + err.Error()}, nil //nolint:nilerr // a finding, not a failure of the check
	}
	return nil, nil
}

// placeholderSecrets are well-formed values for the example's other references. --check connects to nothing.
func placeholderSecrets() ([]string, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	keyPEM := string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
	account := map[string]string{"type": "service_account", "client_email": "gate@project.invalid", "private_key": keyPEM, "token_uri": "https://token.invalid"}
	env := []string{
		"RSA_KEY=" + keyPEM, "SERVICE_ACCOUNT=" + asJSON(account),
		"DATABASE_URL=postgres://db.invalid/primary", "READ_DATABASE_URL=postgres://db.invalid/standby",
		"SLACK_APP_TOKEN=xapp-compat", "SLACK_REFRESH_TOKEN=xoxe-compat",
		"COUNTERSIGN_SIGNING_KEY=whsk_" + base64.StdEncoding.EncodeToString(randomBytes()),
		"NEW_CALLBACK_SECRET=whsec_" + base64.StdEncoding.EncodeToString(randomBytes()),
	}
	for _, name := range []string{
		"BO_KEY_SHA256", "FAY_KEY_SHA256", "DASHBOARD_KEY_SHA256", "PROBE_KEY_SHA256", "OPERATIONS_TOKEN",
		"SLACK_CLIENT_SECRET", "CONSOLE_CLIENT_SECRET", "HOOKS_TOKEN", "BILLING_TENANT", "PROXY_AUTHORIZATION", "UPSTREAM_SECRET",
	} {
		env = append(env, name+"="+hex.EncodeToString(randomBytes()))
	}
	return env, nil
}
