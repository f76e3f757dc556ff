{
  'targets': [
    {
      'target_name': 'scriptorium',
      # Each unit includes many sources, because parsing the headers for each takes longer than compiling it.
      'sources': [
        'native/units/addon.cc',
        'native/units/formats.cc',
        'native/units/journal.cc',
        'native/units/link.cc',
        'native/units/reads.cc',
        # The simulator's engine links this one too.
        'native/addon/addon_values.cc',
        # The kernel's header for TCP cannot stand beside that of the C library.
        'native/addon/tcp_counts.cc',
      ],
      'include_dirs': ['native', "<!(node -p \"require('node-addon-api').include_dir\")"],
      # The last one: a thread that is being terminated takes no exception, and must not end the process for it.
      'defines': ['NAPI_VERSION=8', 'NAPI_DISABLE_CPP_EXCEPTIONS', 'NODE_API_SWALLOW_UNTHROWABLE_EXCEPTIONS'],
      'cflags_cc!': ['-std=gnu++14', '-std=gnu++17', '-fno-rtti'],
      'cflags_cc': ['-std=c++20', '-O2', '-Wall', '-Wextra', '-fno-exceptions', '-fvisibility=hidden'],
      'ldflags': ['-pthread'],
      'libraries': ['-ldl'],
    },
  ],
}
