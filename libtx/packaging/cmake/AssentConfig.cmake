# find_package(Assent) defines a target for each component:
#   libtx       Assent::libtx, which brings libpq. This is the default.
#   libtx-core  Assent::libtx-core, which needs no database's library.
# The paths are relative to this file, so an installation can be moved.
include(CMakeFindDependencyMacro)
find_dependency(Threads)

if(NOT Assent_FIND_COMPONENTS)
  set(Assent_FIND_COMPONENTS libtx)
  set(Assent_FIND_REQUIRED_libtx TRUE)
endif()
if("libtx" IN_LIST Assent_FIND_COMPONENTS)
  find_dependency(PostgreSQL)
endif()

# The libraries are in PREFIX/lib, or on Debian in PREFIX/lib/ARCHITECTURE.
file(REAL_PATH "${CMAKE_CURRENT_LIST_DIR}" assent_lib)
cmake_path(SET assent_lib NORMALIZE "${assent_lib}/../../")
cmake_path(SET assent_include NORMALIZE "${assent_lib}../include")
if(NOT EXISTS "${assent_include}/libtx.h")
  cmake_path(SET assent_include NORMALIZE "${assent_lib}../../include")
endif()

foreach(assent_name IN LISTS Assent_FIND_COMPONENTS)
  if(NOT assent_name MATCHES "^libtx(-core)?$" OR NOT EXISTS "${assent_lib}${assent_name}.so.0")
    set(Assent_${assent_name}_FOUND FALSE)
    if(Assent_FIND_REQUIRED_${assent_name})
      set(Assent_FOUND FALSE)
      set(Assent_NOT_FOUND_MESSAGE "${assent_lib} has no component ${assent_name}. Assent's components are libtx and \
libtx-core, and `make install` or the package libtx-dev installs both.")
    endif()
    continue()
  endif()
  set(Assent_${assent_name}_FOUND TRUE)
  if(NOT TARGET Assent::${assent_name})
    add_library(Assent::${assent_name} SHARED IMPORTED)
    set_target_properties(Assent::${assent_name} PROPERTIES
      IMPORTED_LOCATION "${assent_lib}${assent_name}.so.0"
      IMPORTED_SONAME "${assent_name}.so.0")
    target_include_directories(Assent::${assent_name} INTERFACE "${assent_include}")
    target_link_libraries(Assent::${assent_name} INTERFACE Threads::Threads)
    if(assent_name STREQUAL "libtx")
      target_link_libraries(Assent::libtx INTERFACE PostgreSQL::PostgreSQL)
    endif()
  endif()
endforeach()
unset(assent_lib)
unset(assent_include)
