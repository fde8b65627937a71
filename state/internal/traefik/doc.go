// Package traefik interprets the options of Traefik's service tags and dynamic configuration. It defines and parses the
// middlewares that need no cluster state, and recognizes unsupported options that may restrict access. It translates
// Traefik v1 options and Fabio's urlprefix- tags to current Traefik tags. Package state builds the routes.
package traefik
