# The data API of real servers, held against its OpenAPI file.
test('api', debian_python, args: [files('test_api.py')], env: tool_env,
  depends: [pandod_exe, pando_exe], suite: ['fast', 'threads'], timeout: 600)
