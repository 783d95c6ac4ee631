package conclave

import (
	"encoding/base64"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"strings"
	"testing"
	"time"

	"conclave.invalid/conclave/secretsv1"
)

func stringSecret(t *testing.T, value string) *Secret {
	secret, err := newSecret(&secretsv1.GetSecretValueResponse{Name: "db", SecretString: &value})
	check(t, err)
	return secret
}

// log formats through fmt, and log/slog through fmt or encoding/json.
func TestNoFormatRevealsASecret(t *testing.T) {
	const value = "hunter2"
	secret, key := stringSecret(t, value), newAccessKey("AKIA", value, value)
	type private struct {
		secret  Secret
		pointer *Secret
	}
	var output strings.Builder
	for _, subject := range []any{
		secret, *secret, []*Secret{secret}, map[string]Secret{"": *secret}, private{*secret, secret},
		&Cached{secret: secret}, key, &Client{keys: fixedKey{key}},
	} {
		for verb := 'A'; verb <= 'z'; verb++ {
			for _, flag := range []string{"", "+", "#"} {
				fmt.Fprintf(&output, "%"+flag+string(verb), subject)
			}
		}
		// Not every subject can be encoded.
		_ = json.NewEncoder(&output).Encode(subject)
		_ = xml.NewEncoder(&output).Encode(subject)
	}
	for _, form := range []string{
		value, fmt.Sprintf("%x", value), fmt.Sprintf("%X", value), "104 117 110", "0x68, 0x75",
		base64.StdEncoding.EncodeToString([]byte(value)),
	} {
		if strings.Contains(output.String(), form) {
			t.Errorf("the output contains %q", form)
		}
	}
}

func TestJSONErrorsDoNotQuoteTheValue(t *testing.T) {
	var into struct {
		Pin  int8
		When time.Time
	}
	for value, hidden := range map[string]string{`~`: "~", `{"Pin": 98765}`: "98765", `{"When": "hunter2"}`: "hunter2"} {
		if err := stringSecret(t, value).JSON(&into); err == nil || strings.Contains(err.Error(), hidden) {
			t.Errorf("got %v for %s", err, value)
		}
	}
	check(t, stringSecret(t, `{"Pin": 7}`).JSON(&into))
	equal(t, into.Pin, 7)
}

func TestBinarySecretHasNoText(t *testing.T) {
	secret, err := newSecret(&secretsv1.GetSecretValueResponse{SecretBinary: []byte{0xff}})
	check(t, err)
	secret.Bytes()[0] = 0
	equal(t, string(secret.Bytes()), "\xff")
	_, err = secret.Text()
	equal(t, err != nil, true)
	_, err = newSecret(&secretsv1.GetSecretValueResponse{})
	equal(t, err != nil, true)
}
