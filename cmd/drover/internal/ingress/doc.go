// Package ingress implements `drover ingress`: routes, certificates, entry points, prefixes, Traefik configuration and
// access logs. It also prints routes for `drover why`, and certificates for `drover operator certificate`.
package ingress
