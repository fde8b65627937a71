// Package deploy defines the settings of `drover deploy` and of the UI's forms, and the changes to a job in the same
// terms. Package jobfile applies the settings, and package jobchange derives the changes. Those are separate so that
// the API's client does not depend on HCL.
package deploy
