package main

import (
	"bytes"
	"cmp"
	"io"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// image returns what docker load and podman load read: one layer with the command, its licences, users and a
// folder for temporary files.
func (r *release) image(arch string, binary []byte, license, others entry) ([]byte, error) {
	root := r.tar([]entry{
		license,
		others,
		{"etc/", nil, 0o755},
		{"etc/group", []byte("root:x:0:\nnobody:x:65534:\n"), 0o644},
		{"etc/passwd", []byte("root:x:0:0:root:/:/redlock\nnobody:x:65534:65534:nobody:/:/redlock\n"), 0o644},
		{"redlock", binary, 0o755},
		{"tmp/", nil, 0o1777},
	})
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(root)), nil }, tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}

	created := v1.Time{Time: r.at}
	base, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: arch, Created: created, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			Entrypoint: []string{"/redlock"}, User: "65534:65534", Env: []string{"PATH=/"},
			Labels: map[string]string{
				"org.opencontainers.image.title": "redlock", "org.opencontainers.image.version": r.version,
				"org.opencontainers.image.revision": cmp.Or(r.commit, "unknown"), "org.opencontainers.image.licenses": "MIT",
			},
		},
	})
	if err != nil {
		return nil, err
	}

	// Each tag gets an equal image of its own. The library sorts images, but lists the tags of one in random order.
	tagged := make(map[name.Tag]v1.Image)
	for _, version := range []string{strings.TrimPrefix(r.version, "v"), "latest"} {
		tag, err := name.NewTag("redlock:" + version)
		if err != nil {
			return nil, err
		}
		tagged[tag], err = mutate.Append(base, mutate.Addendum{Layer: layer, History: v1.History{Created: created, CreatedBy: "make release"}})
		if err != nil {
			return nil, err
		}
	}

	var b bytes.Buffer
	err = tarball.MultiWrite(tagged, &b)
	return b.Bytes(), err
}
