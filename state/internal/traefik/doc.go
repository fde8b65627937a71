// Package traefik classifies the options in Traefik service tags. It recognizes unsupported options that may restrict
// access, and translates Traefik v1 options to their current names. Package state builds the routes.
package traefik
