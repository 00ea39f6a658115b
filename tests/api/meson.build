# The data API of real servers, held against its OpenAPI file.
test('api', debian_python, args: [files('test_api.py')], env: {'PANDO_PANDOD': pandod_exe.full_path()},
  depends: pandod_exe, suite: ['fast', 'threads'], timeout: 600)
