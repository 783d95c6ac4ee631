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

var errExpired = errors.New("expired")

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
}

// expiry returns an error if an expired certificate is what keeps the client from connecting.
func (r reloadingTLS) expiry() error {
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
	return credentials.NewTLS(config).ClientHandshake(ctx, authority, conn)
}

func (r reloadingTLS) Clone() credentials.TransportCredentials {
	return reloadingTLS{r.TransportCredentials.Clone(), r.files, r.sawExpired}
}
