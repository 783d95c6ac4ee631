package conclave

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"sort"
	"strings"
	"time"

	"google.golang.org/grpc/metadata"
)

// accessKey signs requests with AWS Signature Version 4.
type accessKey struct {
	id            string
	secret, token concealed
}

func newAccessKey(id, secret, token string) *accessKey {
	return &accessKey{id, conceal(secret), conceal(token)}
}

// sign adds the signature of a request to its metadata.
func (k *accessKey) sign(md metadata.MD, authority, method string, request []byte, now time.Time) {
	date := now.UTC().Format("20060102T150405Z")
	md.Set("x-amz-date", date)
	if token := k.token(); token != "" {
		md.Set("x-amz-security-token", token)
	}
	names, headers := canonicalHeaders(md, authority)
	canonical := fmt.Sprintf("POST\n%s\n\n%s\n%s\n%x", method, headers, names, payloadHash(request))

	// The scope is fixed. The request's region is in its metadata.
	scope := date[:8] + "/us-east-1/conclave/aws4_request"
	toSign := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", date, scope, sha256.Sum256([]byte(canonical)))
	signature := []byte("AWS4" + k.secret())
	for _, part := range append(strings.Split(scope, "/"), toSign) {
		mac := hmac.New(sha256.New, signature)
		mac.Write([]byte(part))
		signature = mac.Sum(nil)
	}
	md.Set("authorization",
		fmt.Sprintf("AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%x", k.id, scope, names, signature))
}

// canonicalHeaders returns the names of the headers that must be signed, and their canonical form.
func canonicalHeaders(md metadata.MD, authority string) (string, string) {
	names, values := []string{"host"}, map[string]string{"host": authority}
	for name, list := range md {
		if strings.HasPrefix(strings.TrimPrefix(name, "x-"), "conclave-") || strings.HasPrefix(name, "x-amz-") {
			names = append(names, name)
			values[name] = strings.Join(strings.Fields(strings.Join(list, ",")), " ")
		}
	}
	sort.Strings(names)
	var headers strings.Builder
	for _, name := range names {
		fmt.Fprintf(&headers, "%s:%s\n", name, values[name])
	}
	return strings.Join(names, ";"), headers.String()
}

// payloadHash covers the message and its gRPC framing: a one-byte compression flag and a four-byte length.
func payloadHash(request []byte) []byte {
	hash := sha256.New()
	hash.Write(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(request))))
	hash.Write(request)
	return hash.Sum(nil)
}
