package conclave

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"conclave.invalid/conclave/secretsv1"
)

// Secret is one version of a secret. Printing, logging or encoding it shows only the exported fields, never the value.
type Secret struct {
	Name      string
	ARN       string
	VersionID string

	value    concealed
	isBinary bool
	// isPrevious is true if the version had AWSPREVIOUS at the time of the read.
	isPrevious bool
	// rotationStep is the step that an unfinished rotation had reached by then.
	rotationStep string
}

// concealed holds a string that reflection cannot reach. A String or Format method would not be enough, because fmt
// does not call it for an unexported field or for %p.
type concealed func() string

func conceal(value string) concealed {
	return func() string { return value }
}

func newSecret(response *secretsv1.GetSecretValueResponse) (*Secret, error) {
	secret := &Secret{Name: response.Name, ARN: response.Arn, VersionID: response.VersionId}
	secret.isPrevious = hasPreviousLabel(response.VersionStages)
	secret.rotationStep = response.GetRotationStep()
	switch {
	case response.SecretString != nil:
		secret.value = conceal(*response.SecretString)
	case response.SecretBinary != nil:
		secret.value, secret.isBinary = conceal(string(response.SecretBinary)), true
	default:
		return nil, fmt.Errorf("conclave: the response for %s contains no value", response.Name)
	}
	return secret, nil
}

// clone returns a copy whose fields the application may change, or nil if s is nil.
func (s *Secret) clone() *Secret {
	if s == nil {
		return nil
	}
	clone := *s
	return &clone
}

// isTargetChanging reports whether a rotation's target may have had either password at the time of the read.
func (s *Secret) isTargetChanging() bool {
	return s.rotationStep == "setSecret"
}

// isTargetChanged reports whether it had the pending password.
func (s *Secret) isTargetChanged() bool {
	return s.rotationStep == "testSecret" || s.rotationStep == "finishSecret"
}

// Text returns the value of a string secret. It fails for a binary secret.
func (s *Secret) Text() (string, error) {
	if s.isBinary {
		return "", fmt.Errorf("conclave: %s is a binary secret; use Bytes", s.Name)
	}
	return string(s.Bytes()), nil
}

// Bytes returns a copy of the value of a string or binary secret.
func (s *Secret) Bytes() []byte {
	if s.value == nil {
		return nil
	}
	return []byte(s.value())
}

// JSON decodes the value as [json.Unmarshal] does, but ignores a byte-order mark. It replaces that function's errors,
// which can quote the value.
func (s *Secret) JSON(into any) error {
	var (
		syntax   *json.SyntaxError
		mismatch *json.UnmarshalTypeError
		target   *json.InvalidUnmarshalError
	)
	switch err := json.Unmarshal(bytes.TrimLeft(s.Bytes(), "\ufeff"), into); {
	case err == nil:
		return nil
	case errors.As(err, &target):
		return fmt.Errorf("conclave: %w", target)
	case errors.As(err, &syntax):
		return fmt.Errorf("conclave: %s is not valid JSON: syntax error at byte %d", s.Name, syntax.Offset)
	case errors.As(err, &mismatch):
		return fmt.Errorf("conclave: cannot decode %s: the JSON value at byte %d does not fit the type %v",
			s.Name, mismatch.Offset, mismatch.Type)
	default:
		return fmt.Errorf("conclave: cannot decode %s into %T", s.Name, into)
	}
}

// String returns the name and the version ID.
func (s Secret) String() string {
	return fmt.Sprintf("%s (version %s)", s.Name, s.VersionID)
}
