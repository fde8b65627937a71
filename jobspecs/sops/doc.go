// Package sops decrypts the files that SOPS (https://getsops.io) has encrypted for age recipients.
//
// SOPS encrypts each value of a file with AES-GCM and a data key, and authenticates the path of keys above the value.
// The file's metadata has the data key, encrypted for each recipient, and a MAC over the values in their order. Nothing
// is returned before that MAC is verified. It shows that a file is complete, but not who wrote it: encrypting needs
// only the recipient.
//
// The formats are dotenv, YAML, JSON and binary. Errors contain no part of a decrypted value or of a key.
package sops
