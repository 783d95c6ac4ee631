package conclave

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"conclave.invalid/conclave/secretsv1"
)

const waitTimeout = time.Minute

// slowTiming has no timeout or interval that elapses during a test. Each test shortens the ones that it exercises.
var slowTiming = timing{
	hedge: time.Hour, deadline: time.Hour, streamIdle: time.Hour, poll: time.Hour, retry: time.Hour,
	rotationWait: time.Hour, report: time.Hour,
}

var background = context.Background()

// The default codec of Debian's grpc-go predates the generated code. Clients never use the registered codec.
func init() { encoding.RegisterCodec(codec{}) }

// fakeCluster serves secrets from three in-process nodes. All secrets have the same version.
type fakeCluster struct {
	t       *testing.T
	env     map[string]string
	ca      tls.Certificate
	servers []*grpc.Server
	// watches receives each stream that a client opens.
	watches chan *fakeWatch

	mutex   sync.Mutex
	version int
	// labels holds the versions with other labels, and step is that of an unfinished rotation.
	labels map[string]string
	step   string
	calls  []fakeCall
	conns  []net.Conn
	// intercept, if set, runs before each response is sent, and can replace it with an error.
	intercept       func(context.Context, fakeCall) error
	sessions        int
	sessionLifetime time.Duration
}

type fakeCall struct {
	node    int
	method  string
	md      metadata.MD
	request []byte
	// subject is the common name in the client certificate.
	subject string
}

type fakeWatch struct {
	fakeCall
	stream grpc.ServerStream
	end    chan error
}

func newFakeCluster(t *testing.T) *fakeCluster {
	t.Parallel()
	dir := t.TempDir()
	f := &fakeCluster{t: t, version: 1, watches: make(chan *fakeWatch, 100), sessionLifetime: time.Hour}
	f.env = map[string]string{
		"CONCLAVE_CA":   filepath.Join(dir, "ca.pem"),
		"CONCLAVE_CERT": filepath.Join(dir, "client.pem"),
		"CONCLAVE_KEY":  filepath.Join(dir, "client.key"),
	}
	f.ca = f.issue("ca", time.Hour)
	f.writePEM("CONCLAVE_CA", "CERTIFICATE", f.ca.Certificate[0])
	f.renewCertificate("first", time.Hour)
	var addresses []string
	for node := 0; node < 3; node++ {
		addresses = append(addresses, f.serve(node))
	}
	f.env["CONCLAVE_ENDPOINTS"] = strings.Join(addresses, ", ")
	return f
}

// serve starts a node. Node N rejects a certificate whose name contains "!N".
func (f *fakeCluster) serve(node int) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(f.t, err)
	config := &tls.Config{Certificates: []tls.Certificate{f.issue("node", time.Hour)}, ClientAuth: tls.RequestClientCert}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) > 0 && strings.Contains(state.PeerCertificates[0].Subject.CommonName, fmt.Sprint("!", node)) {
			return errUntrusted
		}
		return nil
	}
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(config)),
		grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error { return f.handle(node, stream) }))
	go server.Serve(recordingListener{listener, f})
	f.t.Cleanup(server.Stop)
	f.servers = append(f.servers, server)
	return listener.Addr().String()
}

type recordingListener struct {
	net.Listener
	cluster *fakeCluster
}

func (l recordingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.cluster.mutex.Lock()
		defer l.cluster.mutex.Unlock()
		l.cluster.conns = append(l.cluster.conns, conn)
	}
	return conn, err
}

func (f *fakeCluster) dropConnections() {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	for _, conn := range f.conns {
		conn.Close()
	}
}

// reconnectWith replaces the client certificate, and closes every connection that may use the previous one.
func (f *fakeCluster) reconnectWith(name string, validity time.Duration) {
	until(f.t, "a connection to each node", func() bool {
		f.mutex.Lock()
		defer f.mutex.Unlock()
		return len(f.conns) >= len(f.servers)
	})
	f.renewCertificate(name, validity)
	f.dropConnections()
}

func (f *fakeCluster) handle(node int, stream grpc.ServerStream) error {
	call := fakeCall{node: node}
	call.method, _ = grpc.MethodFromServerStream(stream)
	call.md, _ = metadata.FromIncomingContext(stream.Context())
	client, _ := peer.FromContext(stream.Context())
	if chain := client.AuthInfo.(credentials.TLSInfo).State.PeerCertificates; len(chain) > 0 {
		call.subject = chain[0].Subject.CommonName
	}
	if err := stream.RecvMsg(&call.request); err != nil {
		return err
	}
	response, intercept := f.record(call)
	if intercept != nil {
		if err := intercept(stream.Context(), call); err != nil {
			return err
		}
	}
	if err, failed := response.(error); failed {
		return err
	}
	if call.method != watchSecrets {
		return stream.SendMsg(response)
	}
	watch := &fakeWatch{call, stream, make(chan error, 1)}
	f.watches <- watch
	select {
	case err := <-watch.end:
		return err
	case <-stream.Context().Done():
		return stream.Context().Err()
	}
}

// record returns the response to a unary call, and the interceptor.
func (f *fakeCluster) record(call fakeCall) (any, func(context.Context, fakeCall) error) {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	f.calls = append(f.calls, call)
	if call.method != assumeRoleWithWebIdentity {
		return f.value(call), f.intercept
	}
	f.sessions++
	expiration, _ := proto.Marshal(timestamppb.New(time.Now().Add(f.sessionLifetime)))
	var session []byte
	session = appendField(appendField(session, 1, "ASIA"), 2, "session-secret")
	session = appendField(appendField(session, 3, fmt.Sprint("session", f.sessions)), 4, string(expiration))
	return appendField(nil, 1, string(session)), f.intercept
}

// value returns the response to a read, or its error.
func (f *fakeCluster) value(call fakeCall) any {
	version := fmt.Sprint(f.version)
	if label := string(field(call.request, 3)); call.method == getSecretValue && label != "" {
		version = f.labels[label]
	}
	if version == "" {
		return notFound()
	}
	name := string(field(call.request, 1))
	response := &secretsv1.GetSecretValueResponse{Name: name, Arn: arnOf(name), VersionId: version}
	response.SecretString = proto.String("password" + version)
	response.RotationStep = proto.String(f.step)
	if f.labels[previousLabel] == version {
		response.VersionStages = []string{previousLabel}
	}
	return response
}

// client returns a client that prefers node 0.
func (f *fakeCluster) client(adjust ...func(*timing)) *Client {
	timing := slowTiming
	for _, adjust := range adjust {
		adjust(&timing)
	}
	client, err := newClient(f.getenv, timing)
	check(f.t, err)
	client.preferred.Store(0)
	f.t.Cleanup(func() { client.Close() })
	return client
}

func (f *fakeCluster) getenv(name string) string { return f.env[name] }

func (f *fakeCluster) useAccessKey() {
	f.env["CONCLAVE_CERT"], f.env["CONCLAVE_KEY"] = "", ""
	f.env["AWS_ACCESS_KEY_ID"], f.env["AWS_SECRET_ACCESS_KEY"] = "AKIA", "key-secret"
}

func (f *fakeCluster) useWebIdentity() {
	f.env["CONCLAVE_CERT"], f.env["CONCLAVE_KEY"] = "", ""
	f.env["AWS_ROLE_ARN"], f.env["AWS_WEB_IDENTITY_TOKEN_FILE"] = "role", filepath.Join(f.t.TempDir(), "token")
	f.write("AWS_WEB_IDENTITY_TOKEN_FILE", []byte("token1\n"))
}

func (f *fakeCluster) rotate() {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	f.version++
}

func (f *fakeCluster) onCall(intercept func(context.Context, fakeCall) error) {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	f.intercept = intercept
}

// fail makes every call return err, or succeed if it is nil.
func (f *fakeCluster) fail(err error) {
	f.onCall(func(context.Context, fakeCall) error { return err })
}

func (f *fakeCluster) callsTo(method string) (calls []fakeCall) {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	for _, call := range f.calls {
		if call.method == method {
			calls = append(calls, call)
		}
	}
	return calls
}

func (f *fakeCluster) lastCallTo(method string) fakeCall {
	calls := f.callsTo(method)
	return calls[len(calls)-1]
}

func (f *fakeCluster) issue(name string, validity time.Duration) tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(f.t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotAfter: time.Now().Add(validity), IsCA: f.ca.Leaf == nil, BasicConstraintsValid: true,
	}
	issuer := f.ca
	if template.IsCA {
		issuer = tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, &key.PublicKey, issuer.PrivateKey)
	check(f.t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: template}
}

func (f *fakeCluster) renewCertificate(name string, validity time.Duration) {
	identity := f.issue(name, validity)
	key, err := x509.MarshalPKCS8PrivateKey(identity.PrivateKey)
	check(f.t, err)
	f.writePEM("CONCLAVE_CERT", "CERTIFICATE", identity.Certificate[0])
	f.writePEM("CONCLAVE_KEY", "PRIVATE KEY", key)
}

func (f *fakeCluster) writePEM(variable, kind string, der []byte) {
	f.write(variable, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func (f *fakeCluster) write(variable string, contents []byte) {
	path := f.env[variable]
	check(f.t, os.WriteFile(path+".new", contents, 0o600))
	check(f.t, os.Rename(path+".new", path))
}

// send sends events with the given log index.
func (w *fakeWatch) send(index uint64, events ...*secretsv1.WatchSecretsResponse) {
	for _, event := range events {
		event.Index, event.History = index, []byte("history")
		// If this fails, so does the test's wait for the effect.
		_ = w.stream.SendMsg(event)
	}
}

func arnOf(name string) string { return "arn:" + name + "-AbCdEf" }

func changed(version string, refused bool) *secretsv1.WatchSecretsResponse {
	return changedSecret("db", version, refused)
}

func changedSecret(name, version string, refused bool) *secretsv1.WatchSecretsResponse {
	event := &secretsv1.Changed{Secret: &secretsv1.SecretEntry{Arn: arnOf(name)}, CurrentVersionId: version, ValueRefused: refused}
	return &secretsv1.WatchSecretsResponse{Event: &secretsv1.WatchSecretsResponse_Changed{Changed: event}}
}

func gone() *secretsv1.WatchSecretsResponse {
	return &secretsv1.WatchSecretsResponse{Event: &secretsv1.WatchSecretsResponse_Gone{Gone: &secretsv1.Gone{Arn: arnOf("db")}}}
}

func reset() *secretsv1.WatchSecretsResponse {
	return &secretsv1.WatchSecretsResponse{Event: &secretsv1.WatchSecretsResponse_Reset_{Reset_: &secretsv1.Reset{}}}
}

func synced() *secretsv1.WatchSecretsResponse {
	return &secretsv1.WatchSecretsResponse{Event: &secretsv1.WatchSecretsResponse_Synced{Synced: &secretsv1.Synced{}}}
}

func progress() *secretsv1.WatchSecretsResponse {
	event := &secretsv1.WatchSecretsResponse_Progress{Progress: &secretsv1.Progress{}}
	return &secretsv1.WatchSecretsResponse{Event: event}
}

func nodeError(code codes.Code, reason string) error {
	info := &errdetails.ErrorInfo{Domain: "conclave", Reason: reason, Metadata: map[string]string{"request_id": "r-1"}}
	s, _ := status.New(code, "message of "+reason).WithDetails(info)
	return s.Err()
}

func denial() error   { return nodeError(codes.PermissionDenied, "AccessDeniedException") }
func noQuorum() error { return nodeError(codes.Unavailable, "ServiceUnavailable") }
func notFound() error { return nodeError(codes.NotFound, "ResourceNotFoundException") }
func expired() error  { return nodeError(codes.Unauthenticated, "ExpiredTokenException") }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func until(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func receive[T any](t *testing.T, channel <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-channel:
	case <-time.After(waitTimeout):
		t.Fatal("timed out waiting for a channel")
	}
	return value
}
