package conclave

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
)

var (
	errExpired   = errors.New("expired")
	errUntrusted = errors.New("the node does not trust the client certificate")
)

const (
	// rejectionLifetime exceeds the longest pause between connection attempts, each of which renews a rejection.
	rejectionLifetime = 5 * time.Second
	// alertTimeout limits the wait for a TLS alert on a connection that has already failed.
	alertTimeout = 100 * time.Millisecond
)

// tlsFiles holds the paths of the PEM files. The certificate and the key are optional.
type tlsFiles struct {
	ca, cert, key string
}

func (f tlsFiles) load() (*tls.Config, error) {
	ca, err := readPEM("CONCLAVE_CA", f.ca, allCertificates)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	if !config.RootCAs.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("cannot read CONCLAVE_CA: %s contains no PEM certificate", f.ca)
	}
	if f.cert == "" {
		return config, nil
	}
	identity, err := f.loadIdentity()
	if err != nil {
		return nil, err
	}
	// With Config.Certificates, Go would silently send no certificate if the node does not list its issuer.
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return identity, nil }
	return config, nil
}

func (f tlsFiles) loadIdentity() (*tls.Certificate, error) {
	cert, err := readPEM("CONCLAVE_CERT", f.cert, allCertificates)
	if err != nil {
		return nil, err
	}
	key, err := readPEM("CONCLAVE_KEY", f.key, firstUnencryptedKey)
	if err != nil {
		return nil, err
	}
	if cert == nil {
		return nil, fmt.Errorf("cannot read CONCLAVE_CERT: %s contains no PEM certificate", f.cert)
	}
	if key == nil {
		return nil, fmt.Errorf("cannot read CONCLAVE_KEY: %s contains no unencrypted PEM private key", f.key)
	}
	identity, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("cannot use CONCLAVE_CERT (%s) with CONCLAVE_KEY (%s): %w", f.cert, f.key, err)
	}
	// A node that rejects a certificate closes the connection, and the TLS alert with the reason is often lost.
	if leaf, err := x509.ParseCertificate(identity.Certificate[0]); err == nil && time.Now().After(leaf.NotAfter) {
		return nil, fmt.Errorf("the client certificate in %s %w on %s", f.cert, errExpired, leaf.NotAfter.Format(time.RFC3339))
	}
	return &identity, nil
}

// reloadingTLS reads the files for each connection. A node closes a connection when its client certificate expires, so
// a renewed certificate takes effect without a restart.
type reloadingTLS struct {
	credentials.TransportCredentials
	files tlsFiles
	// sawExpired is true if the node accepted the last connection, and the certificate had expired.
	sawExpired *atomic.Bool
	// rejectedAt is when the node last rejected the certificate, or nil if it has accepted one since.
	rejectedAt *atomic.Pointer[time.Time]
}

// rejection returns an error if an expired or untrusted certificate is what keeps the client from connecting.
func (r reloadingTLS) rejection() error {
	if at := r.rejectedAt.Load(); at != nil && time.Since(*at) < rejectionLifetime {
		return fmt.Errorf("%w in %s, for example because its CA was removed", errUntrusted, r.files.cert)
	}
	if r.sawExpired.Load() {
		if _, err := r.files.loadIdentity(); errors.Is(err, errExpired) {
			return err
		}
	}
	return nil
}

func (r reloadingTLS) ClientHandshake(
	ctx context.Context, authority string, conn net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	config, err := r.files.load()
	r.sawExpired.Store(errors.Is(err, errExpired))
	if err != nil {
		return nil, nil, err
	}
	conn, info, err := credentials.NewTLS(config).ClientHandshake(ctx, authority, conn)
	if err != nil {
		return nil, nil, err
	}
	return &verdictConn{Conn: conn, rejectedAt: r.rejectedAt}, info, nil
}

func (r reloadingTLS) Clone() credentials.TransportCredentials {
	return reloadingTLS{r.TransportCredentials.Clone(), r.files, r.sawExpired, r.rejectedAt}
}

// verdictConn records whether the node accepts the client certificate. In TLS 1.3, that shows only after the handshake.
type verdictConn struct {
	net.Conn
	rejectedAt *atomic.Pointer[time.Time]
	accepted   atomic.Bool
}

func (c *verdictConn) Read(buffer []byte) (int, error) {
	n, err := c.Conn.Read(buffer)
	if n > 0 && !c.accepted.Swap(true) {
		c.rejectedAt.Store(nil)
	}
	if isCertificateAlert(err) {
		now := time.Now()
		c.rejectedAt.Store(&now)
	}
	return n, err
}

func (c *verdictConn) Write(data []byte) (int, error) {
	n, err := c.Conn.Write(data)
	// gRPC closes the connection without reading the alert that explains the failure.
	if err != nil && !c.accepted.Load() && c.SetReadDeadline(time.Now().Add(alertTimeout)) == nil {
		_, _ = c.Read(make([]byte, 1))
	}
	return n, err
}

func isCertificateAlert(err error) bool {
	var alert *net.OpError
	if !errors.As(err, &alert) || alert.Op != "remote error" {
		return false
	}
	// crypto/tls does not export the alerts that it receives.
	switch alert.Err.Error() {
	case "tls: unknown certificate authority", "tls: bad certificate", "tls: revoked certificate", "tls: error decrypting message":
		return true
	default:
		return false
	}
}
