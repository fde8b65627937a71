package proxy

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
)

const (
	clientCertHeader     = "X-Forwarded-Tls-Client-Cert"
	clientCertInfoHeader = "X-Forwarded-Tls-Client-Cert-Info"
	domainComponentOID   = "0.9.2342.19200300.100.1.25"
)

// passClientCert returns a middleware that describes the client's certificates in request headers.
func passClientCert(p *state.RoutePassClientCert) middleware {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			var encoded, info []string
			if req.TLS != nil {
				for _, c := range req.TLS.PeerCertificates {
					encoded = append(encoded, base64.StdEncoding.EncodeToString(c.Raw))
					info = append(info, describeCert(c, p.Info))
				}
			}
			if p.PEM {
				setHeaders(req.Header, map[string]string{clientCertHeader: strings.Join(encoded, ",")})
			}
			if len(p.Info) > 0 {
				setHeaders(req.Header,
					map[string]string{clientCertInfoHeader: url.QueryEscape(strings.Join(info, ","))})
			}
			next.ServeHTTP(w, req)
		})
	}
}

// describeCert returns the selected fields of a certificate, as in Subject="O=shop,CN=ann";NA="1767225600".
func describeCert(c *x509.Certificate, fields []string) string {
	var parts []string
	add := func(selected bool, label, value string) {
		if selected && value != "" {
			parts = append(parts, label+`="`+value+`"`)
		}
	}
	add(true, "Subject", describeName(&c.Subject, "subject.", fields))
	add(true, "Issuer", describeName(&c.Issuer, "issuer.", fields))
	add(slices.Contains(fields, "serialnumber"), "SerialNumber", c.SerialNumber.String())
	add(slices.Contains(fields, "notbefore"), "NB", strconv.FormatInt(c.NotBefore.Unix(), 10))
	add(slices.Contains(fields, "notafter"), "NA", strconv.FormatInt(c.NotAfter.Unix(), 10))
	names := slices.Concat(c.DNSNames, c.EmailAddresses)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	for _, u := range c.URIs {
		names = append(names, u.String())
	}
	add(slices.Contains(fields, "sans"), "SAN", strings.Join(names, ","))
	return strings.Join(parts, ";")
}

func describeName(name *pkix.Name, prefix string, fields []string) string {
	var parts []string
	add := func(field, label string, values ...string) {
		for _, value := range values {
			if value != "" && slices.Contains(fields, prefix+field) {
				parts = append(parts, label+"="+value)
			}
		}
	}
	for _, a := range name.Names {
		if a.Type.String() == domainComponentOID {
			add("domaincomponent", "DC", fmt.Sprint(a.Value))
		}
	}
	add("country", "C", name.Country...)
	add("province", "ST", name.Province...)
	add("locality", "L", name.Locality...)
	add("organization", "O", name.Organization...)
	add("organizationalunit", "OU", name.OrganizationalUnit...)
	add("serialnumber", "SN", name.SerialNumber)
	add("commonname", "CN", name.CommonName)
	return strings.Join(parts, ",")
}
