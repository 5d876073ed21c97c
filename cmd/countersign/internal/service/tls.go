package service

import (
	"crypto/tls"
	"net"
)

// withTLS makes a listener speak TLS if server.tls is set. Each handshake takes the certificate from the current
// configuration, so a reload replaces it and open connections continue.
func (s *Service) withTLS(l net.Listener) net.Listener {
	if s.cfg.Policy.Server.TLS == nil {
		return l
	}
	return tls.NewListener(l, &tls.Config{
		MinVersion: tls.VersionTLS12,
		// Streams and refused bodies end their connection, which under HTTP/2 other requests would share.
		NextProtos: []string{"http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return s.config.snapshot().Server.TLS.Certificate(), nil
		},
	})
}
