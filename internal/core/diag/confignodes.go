package diag

import "github.com/hashicorp/go-multierror"

// ConfigOfNodes is a Config together with the errors of the nodes that caused it.
type ConfigOfNodes struct {
	Conf  *Config
	Nodes *multierror.Error
}

func (e *ConfigOfNodes) Error() string {
	if e.Nodes == nil {
		return e.Conf.Error()
	}
	return e.Conf.Error() + ": " + e.Nodes.Error()
}

func (e *ConfigOfNodes) Unwrap() []error {
	// A nil pointer in the list would be an error that is not nil.
	if e.Nodes == nil {
		return []error{e.Conf}
	}
	return []error{e.Conf, e.Nodes}
}
