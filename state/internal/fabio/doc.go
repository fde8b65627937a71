// Package fabio translates Fabio's urlprefix- tags to Traefik tags, from which package state builds the routes.
package fabio
