package conclave

import (
	"encoding/base64"
	"errors"
	"io/fs"
	"strings"
	"testing"
)

func TestErrorsQuoteNoMisplacedCredential(t *testing.T) {
	// From RFC 8410.
	const body = "MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC"
	const key = "-----BEGIN PRIVATE KEY-----\n" + body + "\n-----END PRIVATE KEY-----\n"
	encoded := base64.StdEncoding.EncodeToString([]byte(key))
	for value, canary := range map[string]string{
		key:     body,
		body:    body,
		encoded: encoded,

		"Bearer eyJhbGciOiJIUzI1NiJ9.e30.canary": "canary",
		"https://app:canary@node:7400":           "canary",
	} {
		_, fileErr := readFile("CONCLAVE_KEY", value)
		_, endpointErr := parseEndpoints(value)
		if text := fileErr.Error() + endpointErr.Error(); strings.Contains(text, canary) {
			t.Error(text)
		}
	}
	if text := redactMessage("Value '" + key + "' is invalid"); text != "Value '"+placeholder+"' is invalid" {
		t.Error(text)
	}
}

func TestErrorNamesAnOrdinaryPath(t *testing.T) {
	const path = "Production/PaymentsService/surveyJanuaryToMarch2027.key"
	if _, err := readFile("CONCLAVE_KEY", path); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), path) {
		t.Error(err)
	}
}
