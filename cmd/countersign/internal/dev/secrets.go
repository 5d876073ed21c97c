package dev

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"countersign/cmd/countersign/internal/setup"
	"countersign/policy"
)

// secrets are the demo's keys. They are generated at the first start and saved in the data directory.
type secrets struct {
	APIKey         string `json:"api_key"`
	PersonKey      string `json:"person_key"`   // of the person named dev
	ApproverKey    string `json:"approver_key"` // of bo
	OperatorKey    string `json:"operator_key"` // of chen
	CallbackSecret string `json:"callback_secret"`
	BotToken       string `json:"slack_bot_token"`
	SigningSecret  string `json:"slack_signing_secret"`
	UpstreamToken  string `json:"upstream_token"`
	// Ports are the free ports that --port 0 chose. The next start reuses them.
	Ports [4]int `json:"ports"`
}

// loadSecrets reads the demo's keys. It generates them on first use, or if fresh is set.
func loadSecrets(path string, fresh bool) (secrets, error) {
	if !fresh {
		s, err := readSecrets(path)
		if err == nil && s.OperatorKey == "" { // an earlier version wrote the file
			return s, s.addPersonalKeys(path)
		}
		if err == nil || !errors.Is(err, os.ErrNotExist) {
			return s, err
		}
	}
	return generateSecrets(path)
}

// addPersonalKeys generates and saves the personal keys that are missing.
func (s *secrets) addPersonalKeys(path string) error {
	for _, key := range []*string{&s.PersonKey, &s.ApproverKey, &s.OperatorKey} {
		generated, _, err := policy.NewPersonKey()
		if err != nil {
			return fmt.Errorf("generate a personal key: %w", err)
		}
		*key = cmp.Or(*key, generated)
	}
	return writeSecrets(path, *s)
}

func readSecrets(path string) (secrets, error) {
	var s secrets
	b, err := os.ReadFile(path) //nolint:gosec // our own file in the data directory
	if err == nil {
		err = json.Unmarshal(b, &s)
	}
	if err == nil && (s.APIKey == "" || s.CallbackSecret == "" || s.SigningSecret == "" || s.UpstreamToken == "") {
		err = errors.New("the file was not written by countersign dev")
	}
	if err != nil {
		return s, fmt.Errorf("read %s (--fresh generates new keys): %w", path, err)
	}
	return s, nil
}

func generateSecrets(path string) (secrets, error) {
	key, _, err := policy.NewKey()
	if err != nil {
		return secrets{}, fmt.Errorf("generate an API key: %w", err)
	}
	s := secrets{
		APIKey: key, CallbackSecret: setup.NewCallbackSecret(),
		BotToken: "xoxb-dev-" + hex.EncodeToString(random(12)), SigningSecret: hex.EncodeToString(random(16)),
		UpstreamToken: hex.EncodeToString(random(16)),
	}
	return s, s.addPersonalKeys(path)
}

func writeSecrets(path string, s secrets) error {
	b, err := json.MarshalIndent(s, "", "  ") //nolint:gosec // the demo's own keys, written to a file only its owner can read
	if err == nil {
		err = os.WriteFile(path, append(b, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("save the demo's keys: %w", err)
	}
	return nil
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// getenv resolves the env: references of the demo configuration.
func (s secrets) getenv(name string) string {
	hash := func(key string) string {
		sum := sha256.Sum256([]byte(key))
		return hex.EncodeToString(sum[:])
	}
	return map[string]string{
		"SLACK_BOT_TOKEN": s.BotToken, "SLACK_SIGNING_SECRET": s.SigningSecret,
		"DEMO_KEY_SHA256": hash(s.APIKey), "DEMO_PERSON_KEY_SHA256": hash(s.PersonKey), "DEMO_CALLBACK_SECRET": s.CallbackSecret,
		"DEMO_APPROVER_KEY_SHA256": hash(s.ApproverKey), "DEMO_OPERATOR_KEY_SHA256": hash(s.OperatorKey),
		"BILLING_TOKEN": "Bearer " + s.UpstreamToken,
	}[name]
}

// WithVariables extends getenv with the demo's keys, if config is the demo's policy. Other commands can then load that file.
func WithVariables(config string, getenv func(string) string) func(string) string {
	if filepath.Base(config) != configFile {
		return getenv
	}
	s, err := readSecrets(filepath.Join(filepath.Dir(config), stateFile))
	if err != nil {
		return getenv
	}
	return func(name string) string { return cmp.Or(getenv(name), s.getenv(name)) }
}
