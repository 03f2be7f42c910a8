package main

import (
	"archive/zip"
	"context"
	"debug/elf"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// lambda writes the AWS Lambda package of a program: a zip file in which it is named bootstrap.
func (r *release) lambda(p platform, program string) error {
	if err := checkMachine(p, program); err != nil {
		return err
	}
	entries := []entry{{name: "bootstrap", mode: 0o755, from: program}, {name: thirdParty, mode: 0o644, from: r.thirdPartyPath(p)}}
	if r.licence != "" {
		entries = append(entries, entry{name: r.licence, mode: 0o644, from: filepath.Join(r.root, r.licence)})
	}
	return r.create(fmt.Sprintf("twgd_%s_lambda_%s.zip", r.version, p.arch), func(w io.Writer) error {
		z := zip.NewWriter(w)
		for _, e := range entries {
			if err := addToZip(z, r.time, e); err != nil {
				return fmt.Errorf("%s: %w", e.name, err)
			}
		}
		return z.Close()
	})
}

// lambdaOnly packages a program that is already built, and leaves the other files of the output alone.
func (r *release) lambdaOnly(ctx context.Context, program string) error {
	p, err := r.preparePrebuilt(ctx, "-lambda")
	if err != nil {
		return err
	}
	return r.lambda(p, program)
}

// checkMachine fails unless the program is built for that Linux platform.
func checkMachine(p platform, program string) error {
	f, err := elf.Open(program)
	if err != nil {
		return fmt.Errorf("%s is not a Linux program: %w", program, err)
	}
	defer f.Close()
	if want, ok := map[string]elf.Machine{"linux/amd64": elf.EM_X86_64, "linux/arm64": elf.EM_AARCH64}[p.String()]; !ok || f.Machine != want {
		return fmt.Errorf("%s is built for %v, and cannot be packaged for %v", program, f.Machine, p)
	}
	return nil
}

func addToZip(z *zip.Writer, at time.Time, e entry) error {
	f, err := os.Open(e.from)
	if err != nil {
		return err
	}
	defer f.Close()
	h := &zip.FileHeader{Name: e.name, Method: zip.Deflate, Modified: at}
	h.SetMode(fs.FileMode(e.mode))
	w, err := z.CreateHeader(h)
	if err == nil {
		_, err = io.Copy(w, f)
	}
	return err
}
