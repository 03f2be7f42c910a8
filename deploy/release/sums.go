package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// sums writes SHA256SUMS over all other files, as sha256sum does.
func (r *release) sums() error {
	files, err := os.ReadDir(r.out)
	if err != nil {
		return err
	}
	return r.create("SHA256SUMS", func(w io.Writer) error {
		for _, file := range files {
			f, err := os.Open(filepath.Join(r.out, file.Name()))
			if err != nil {
				return err
			}
			h := sha256.New()
			_, err = io.Copy(h, f)
			f.Close()
			if err != nil {
				return err
			}
			fmt.Fprintf(w, "%x  %s\n", h.Sum(nil), file.Name())
		}
		return nil
	})
}

// report lists what was made, and how it is used.
func (r *release) report() error {
	files, err := os.ReadDir(r.out)
	if err != nil {
		return err
	}
	fmt.Printf("\n%s\n", r.out)
	for _, file := range files {
		info, err := file.Info()
		if err != nil {
			return err
		}
		fmt.Printf("  %7.1f MB  %s\n", float64(info.Size())/1e6, file.Name())
	}
	fmt.Printf(`
on a machine     apt install ./twgd_*_amd64.deb, or dnf install ./twgd-*.x86_64.rpm
in a container   docker load < twgd_%[1]s_image.tar; docker run twgd:%[1]s version
in Kubernetes    helm install twgd twgd-%[1]s.tgz -f values.yaml
on AWS Lambda    docs/production/lambda.md
more             docs/start/install.md
`, r.version)
	return nil
}
