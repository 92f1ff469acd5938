package change

import (
	"slices"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// failures collects the errors of seal sites. A vote on a Cluster has many buckets, which mostly fail alike, so each
// distinct error of a vote is kept once.
type failures struct {
	all  *multierror.Error
	seen []failure
}

type failure struct{ vote, text string }

// add records the error of one of s.SealSites, unless another site of its vote had the same.
func (f *failures) add(s *nodeset.Set, site int, op string, err error) {
	one := failure{s.Where[s.SealSites[site].Config().Index], err.Error()}
	if !slices.Contains(f.seen, one) {
		f.all = s.Failed(f.all, s.Deployment.Names[site], op, err)
		f.seen = append(f.seen, one)
	}
}
