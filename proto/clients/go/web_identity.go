package conclave

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// The two messages of this method are encoded here, with the field numbers from conclave/identity/v1/sessions.proto.
// Generated code would register the whole identity API, and a program that generates it too would panic at startup.
const assumeRoleWithWebIdentity = "/conclave.identity.v1.Sessions/AssumeRoleWithWebIdentity"

const defaultSessionName = "conclave-go"

// webIdentity is a role, and the file with the OIDC token that may assume it.
type webIdentity struct {
	roleARN, sessionName, tokenFile string
}

// assumeRole returns the key of a new session and its expiry time.
func (w webIdentity) assumeRole(ctx context.Context, client *Client) (*accessKey, time.Time, error) {
	request, err := w.request()
	if err != nil {
		return nil, time.Time{}, fmt.Errorf("conclave: %w", err)
	}
	var response []byte
	if err := client.read(ctx, fixedKey{}, assumeRoleWithWebIdentity, request, &response); err != nil {
		return nil, time.Time{}, err
	}
	credentials := field(response, 1)
	id, secret, token := field(credentials, 1), field(credentials, 2), field(credentials, 3)
	var expiration timestamppb.Timestamp
	err = proto.Unmarshal(field(credentials, 4), &expiration)
	if err != nil || len(id) == 0 || len(secret) == 0 || expiration.Seconds == 0 {
		return nil, time.Time{}, errors.New("conclave: the response to AssumeRoleWithWebIdentity contains no credentials")
	}
	return newAccessKey(string(id), string(secret), string(token)), expiration.AsTime(), nil
}

// request reads the token file, which the platform replaces before the token expires.
func (w webIdentity) request() ([]byte, error) {
	contents, err := readFile("AWS_WEB_IDENTITY_TOKEN_FILE", w.tokenFile)
	if err != nil {
		return nil, err
	}
	token := strings.TrimSpace(toASCII(contents))
	if token == "" {
		return nil, fmt.Errorf("cannot read AWS_WEB_IDENTITY_TOKEN_FILE: %s is empty", w.tokenFile)
	}
	name := w.sessionName
	if name == "" {
		name = defaultSessionName
	}
	return appendField(appendField(appendField(nil, 1, w.roleARN), 2, name), 3, token), nil
}

func appendField(message []byte, number protowire.Number, value string) []byte {
	return protowire.AppendString(protowire.AppendTag(message, number, protowire.BytesType), value)
}

// field returns a string or message field, or nil if it is absent or the message is malformed.
func field(message []byte, wanted protowire.Number) []byte {
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil
		}
		if number == wanted && kind == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(message)
			value, _ := protowire.ConsumeBytes(message[tagSize:])
			return value
		}
		message = message[size:]
	}
	return nil
}
