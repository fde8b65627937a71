// Package sops decrypts files that SOPS encrypted for age recipients.
package sops
