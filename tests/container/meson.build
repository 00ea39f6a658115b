# The image's entry point and the Kubernetes manifests, with plain processes in place of containers.
foreach name, suites : {'entrypoint': [], 'kubernetes': ['big']}
  test('container-' + name, debian_python, args: [files('test_' + name + '.py')],
    env: {'PANDO_PANDOD': pandod_exe.full_path(), 'PANDO_TOOL': pando_exe.full_path()},
    depends: [pandod_exe, pando_exe], suite: ['fast', 'proc'] + suites, timeout: 600)
endforeach
