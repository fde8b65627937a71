// Package jobchange describes the difference between two versions of a job in the terms of its user: the image, the
// environment, secrets, host names and volumes. Plans, histories and reverts all show this description.
//
// A description has the names of secrets, but never their values.
package jobchange
